// Cluster colors. Up to seven clusters have their own color, which is the same at every point in
// time. All other clusters share one color.
const MAX_COLOURS = 7;
const assigned = new Map();

// Assign colors, and prefer the clusters with the most pods. An assignment is permanent once the
// whole log has been read.
export function assignColours(clusters, read) {
  if (read < 1) assigned.clear();
  const weight = {};
  const add = (name, count) => { weight[name] = (weight[name] || 0) + count; };
  for (const { name, pods } of clusters) {
    for (const [source, count] of Object.entries(pods)) [name, source].forEach((each) => add(each, count));
  }
  const names = clusters.map((each) => each.name);
  if (names.length > MAX_COLOURS) names.sort((one, other) => (weight[other] || 0) - (weight[one] || 0));
  for (const name of names) if (assigned.size < MAX_COLOURS && !assigned.has(name)) assigned.set(name, `var(--source-${assigned.size})`);
}

export const getColour = (name) => assigned.get(name) || "var(--source-7)";
export const listColouredClusters = () => [...assigned.keys()].sort();
