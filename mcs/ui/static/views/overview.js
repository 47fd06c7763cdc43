// The Overview, which shows the free capacity, the pending pods and the recent events.
import { html } from "../lit-html.js";
import { renderPageHeader, renderStat } from "../components/page.js";
import { renderResourceStat } from "../components/resource-stat.js";
import { getSelectedResource, listResources } from "../core/resources.js";
import { linkToPods, linkToView } from "../core/router.js";
import { formatCount, formatNumber, sum } from "../format/amounts.js";
import { renderNoClusters } from "./clusters/list.js";
import { renderCapacityByCluster } from "./overview/capacity.js";
import { renderPendingPods, renderStartingPods } from "./overview/pending-pods.js";
import { renderRecentEvents } from "./recent-events.js";

// Describe the counts of some statuses, such as "2 Starting · 7 Unknown".
function describeCounts(counts, statuses) {
  const present = statuses.filter((status) => counts[status]);
  return present.map((status) => `${formatNumber(counts[status])} ${status}`).join(" · ");
}

function renderRunningStat({ statuses }) {
  return renderStat({
    label: "Running pods",
    tone: "good",
    value: formatNumber(statuses.Running ?? 0),
    detail: describeCounts(statuses, ["Starting", "Unknown", "Failed"]),
    href: linkToPods({ status: "Running" }),
  });
}

function renderPendingStat({ statuses, waiting }) {
  const reasons = waiting.length ? formatCount(waiting.length, "reason") : "";
  return renderStat({
    label: "Pending pods",
    tone: statuses.Pending ? "pending" : "neutral",
    value: formatNumber(statuses.Pending ?? 0),
    detail: describeCounts(statuses, ["SchedulingGated"]) || reasons,
    href: linkToPods({ status: "Pending" }),
  });
}

function renderClustersStat({ clusters }) {
  const counts = {};
  for (const { row } of clusters) counts[row.status] = (counts[row.status] ?? 0) + 1;
  const problems = describeCounts(counts, Object.keys(counts).filter((name) => name !== "Ready"));
  const readyNodes = sum(clusters.map(({ row }) => row.ready_nodes));
  return renderStat({
    label: "Ready clusters",
    tone: (counts.Lost || counts.NotReady ? "bad" : problems && "pending") || "good",
    value: html`${formatNumber(counts.Ready ?? 0)}
      <small>of ${formatNumber(clusters.length)}</small>`,
    detail: [problems, formatCount(readyNodes, "ready node")].filter(Boolean).join(" · "),
    href: linkToView("clusters"),
  });
}

export function renderOverview(snapshot) {
  const header = renderPageHeader({ title: "Overview" });
  if (!snapshot.clusters.length) return html`${header}${renderNoClusters()}`;
  const resource = getSelectedResource(snapshot);
  const summaries = new Map(snapshot.resources.map((summary) => [summary.name, summary]));
  return html`${header}
    <section class="stats headline" aria-label="Totals">
      ${renderRunningStat(snapshot)}${renderPendingStat(snapshot)}${renderClustersStat(snapshot)}
      ${listResources(snapshot).map((name) => (
        renderResourceStat(name, summaries.get(name), resource)
      ))}
    </section>
    <div class="overview-columns">
      ${renderCapacityByCluster(snapshot, resource)}
      <div class="stack">${renderPendingPods(snapshot)}${renderStartingPods(snapshot)}</div>
      ${renderRecentEvents(snapshot)}
    </div>`;
}
