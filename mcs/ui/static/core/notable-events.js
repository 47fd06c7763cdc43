// Notable events: clusters that joined, left or changed, and periods in which pods were pending.
import { formatCount } from "../format/amounts.js";

// Equal changes of several clusters are merged if they are at most this far apart.
const DEFAULT_MERGE_MS = 1000;
const MAX_NAMED_CLUSTERS = 2;

function describeChange({ clusters, change }) {
  if (clusters.length === 1) return `${clusters[0]} ${change}`;
  const subject = clusters.length > MAX_NAMED_CLUSTERS
    ? formatCount(clusters.length, "cluster")
    : clusters.join(" and ");
  return `${subject} ${change.replace(/^is /, "are ").replace(/^was /, "were ")}`;
}

function listClusterEvents(marks, mergeMs) {
  const groups = [];
  for (const [ms, cluster, change] of marks) {
    const last = groups.at(-1);
    if (last?.change === change && ms - last.ms <= mergeMs) {
      last.ms = ms;
      if (!last.clusters.includes(cluster)) last.clusters.push(cluster);
    } else {
      groups.push({ startMs: ms, ms, change, clusters: [cluster] });
    }
  }
  return groups.map((group) => ({
    ms: group.ms,
    startMs: group.startMs,
    kind: "cluster",
    tone: /lost/.test(group.change) ? "bad" : "neutral",
    text: describeChange(group),
    clusters: group.clusters,
  }));
}

// List the start, the peak and the end of each period with pending pods. They are separate events,
// so that each number is shown with the time at which it was true.
function listPendingEvents(samples) {
  const events = [];
  const add = (ms, tone, text) => events.push({ ms, kind: "pending", tone, text });
  let period = null;
  const addPeak = () => {
    if (period.peakMs === period.startMs) return;
    add(period.peakMs, "pending", `Peak of ${formatCount(period.peak, "pending pod")}`);
  };
  for (const [ms, pending] of samples) {
    if (pending && !period) {
      period = { startMs: ms, peakMs: ms, peak: pending };
      add(ms, "pending", `${formatCount(pending, "pod")} pending`);
    } else if (period && pending > period.peak) {
      Object.assign(period, { peakMs: ms, peak: pending });
    } else if (period && !pending) {
      addPeak();
      add(ms, "good", "No pods pending");
      period = null;
    }
  }
  if (period) addPeak();
  return events;
}

// Return the notable events of a timeline as {ms, kind, tone, text}, oldest first. If `cluster` is
// set, return only the changes of that cluster.
export function listNotableEvents(timeline, { cluster = "", mergeMs = DEFAULT_MERGE_MS } = {}) {
  const marks = timeline.marks.filter(([, name]) => !cluster || name === cluster);
  const pendingEvents = cluster ? [] : listPendingEvents(timeline.samples);
  return [...listClusterEvents(marks, mergeMs), ...pendingEvents]
    .sort((first, second) => first.ms - second.ms);
}
