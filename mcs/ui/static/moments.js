// Notable events: clusters that joined, left or changed their state, and periods in which pods
// waited.
import { getLogEnd, getLogStart, getTimeline, model } from "./model.js";
import { formatPods, sum } from "./words.js";

// Events of the same kind in several clusters are merged if they are at most this far apart, or
// within MERGE_FRACTION of the visible range.
const MERGE_MS = 1000;
const MERGE_FRACTION = 0.01;

export const countRunning = (sample, only = model.clusterFilter) => (only ? sample[2][only] || 0 : sum(Object.values(sample[2])));

// Return the notable events in chronological order, limited to the selected cluster if there is
// one. A cluster event is {ms, from, what, clusters}, and a waiting period is {ms, from, most,
// until}.
export function listNotableEvents() {
  const { samples, marks } = getTimeline();
  const events = [];
  const gap = Math.max(MERGE_MS, Math.min(model.span, getLogEnd() - getLogStart()) * MERGE_FRACTION);
  for (const [ms, cluster, what] of marks) {
    const last = events[events.length - 1];
    if (model.clusterFilter && cluster !== model.clusterFilter) continue;
    if (last && last.what === what && ms - last.ms <= gap) Object.assign(last, { ms, clusters: [...last.clusters, cluster] });
    else events.push({ ms, from: ms, what, clusters: [cluster] });
  }
  if (!model.clusterFilter) {
    let wait = null;
    for (const [ms, waiting] of samples) {
      if (waiting && !wait) events.push(wait = { ms, from: ms, most: 0, until: null });
      if (!wait) continue;
      wait.most = Math.max(wait.most, waiting);
      if (!waiting) [wait.until, wait] = [ms, null];
    }
  }
  return events.sort((one, other) => one.ms - other.ms);
}

export function describeEvent(each) {
  if (each.clusters) {
    const subject = each.clusters.length > 3 ? `${each.clusters.length} clusters` : each.clusters.join(" and ");
    return `${subject} ${each.clusters.length > 1 ? each.what.replace(/^is /, "are ").replace(/^was /, "were ") : each.what}`;
  }
  return `${formatPods(each.most)} waiting`;
}
