// Seven clusters have a colour of their own, the same at every moment; the others share one.
const OWN = 7;
const own = new Map();

// Of many clusters, those with the most pods get one. It stays, unless the log is still being read.
export function give(clusters, read) {
  if (read < 1) own.clear();
  const weight = {};
  const add = (name, count) => { weight[name] = (weight[name] || 0) + count; };
  for (const { name, pods } of clusters) {
    for (const [source, count] of Object.entries(pods)) [name, source].forEach((each) => add(each, count));
  }
  const names = clusters.map((each) => each.name);
  if (names.length > OWN) names.sort((one, other) => (weight[other] || 0) - (weight[one] || 0));
  for (const name of names) if (own.size < OWN && !own.has(name)) own.set(name, `var(--source-${own.size})`);
}

export const colour = (name) => own.get(name) || "var(--source-7)";
export const coloured = () => [...own.keys()].sort();
