// The moments that matter: clusters came, went or changed, or pods had to wait.
import { begin, end, line, model } from "./model.js";
import { pods, sum } from "./words.js";

const TOGETHER_MS = 1000; // what happens to several clusters within this time is told as one,
const TOGETHER = 0.01; // also within this part of what is drawn

export const running = (sample, only = model.only) => (only ? sample[2][only] || 0 : sum(Object.values(sample[2])));

// [when, what, cluster names or null] in order; of one cluster, if that was chosen.
export function moments() {
  const { samples, marks } = line();
  const found = [];
  const gap = Math.max(TOGETHER_MS, Math.min(model.span, end() - begin()) * TOGETHER);
  for (const [ms, cluster, what] of marks) {
    const last = found[found.length - 1];
    if (model.only && cluster !== model.only) continue;
    if (last && last.what === what && ms - last.ms <= gap) Object.assign(last, { ms, clusters: [...last.clusters, cluster] });
    else found.push({ ms, from: ms, what, clusters: [cluster] });
  }
  if (!model.only) {
    let wait = null;
    for (const [ms, waiting] of samples) {
      if (waiting && !wait) found.push(wait = { ms, from: ms, most: 0, until: null });
      if (!wait) continue;
      wait.most = Math.max(wait.most, waiting);
      if (!waiting) [wait.until, wait] = [ms, null];
    }
  }
  return found.sort((one, other) => one.ms - other.ms);
}

export function told(each) {
  if (each.clusters) {
    const who = each.clusters.length > 3 ? `${each.clusters.length} clusters` : each.clusters.join(" and ");
    return `${who} ${each.clusters.length > 1 ? each.what.replace(/^is /, "are ").replace(/^was /, "were ") : each.what}`;
  }
  return `${pods(each.most)} ${each.most === 1 ? "waits" : "wait"}`;
}
