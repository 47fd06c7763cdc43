// The Overview, which shows the free capacity, the pending pods and the recent events.
import { html, nothing } from "../lit-html.js";
import { splitByModel } from "../components/meter.js";
import { renderNotice, renderPageHeader, renderStat } from "../components/page.js";
import { renderResourceStats } from "../components/resource-stat.js";
import { renderStatus } from "../components/status.js";
import { getSelectedResource, listResources } from "../core/resources.js";
import { linkToPods, linkToView } from "../core/router.js";
import { formatCount, formatNumber, sum } from "../format/amounts.js";
import { renderNoClusters } from "./clusters/list.js";
import { renderCapacityByCluster } from "./overview/capacity.js";
import { renderClusterSummary } from "./overview/clusters.js";
import { renderPendingPods, renderStartingPods } from "./overview/pending-pods.js";
import { renderTeams } from "./overview/teams.js";
import { renderRecentEvents } from "./recent-events.js";

// Render a badge for each of the statuses that occurs. Return null if none occurs.
function renderStatusCounts(counts, statuses) {
  const present = statuses.filter((status) => counts[status]);
  if (!present.length) return null;
  return html`<span class="badges">
    ${present.map((status) => renderStatus(status, `${formatNumber(counts[status])} ${status}`))}
  </span>`;
}

function renderRunningStat({ statuses, unhealthy, clusters }) {
  const problems = [...Object.keys(unhealthy), "Starting", "Unknown", "Failed"];
  const targetCount = clusters.filter(({ row }) => row.pods).length;
  const targets = statuses.Running ? `in ${formatCount(targetCount, "cluster")}` : "";
  return renderStat({
    label: "Running pods",
    tone: Object.keys(unhealthy).length ? "bad" : "good",
    value: formatNumber(statuses.Running ?? 0),
    detail: renderStatusCounts({ ...unhealthy, ...statuses }, [...new Set(problems)]) ?? targets,
    href: linkToPods({ status: "Running" }),
  });
}

function renderPendingStat({ statuses, waiting }) {
  const reasons = waiting.length ? `for ${formatCount(waiting.length, "reason")}` : "";
  return renderStat({
    label: "Pending pods",
    tone: "pending",
    value: formatNumber(statuses.Pending ?? 0),
    detail: renderStatusCounts(statuses, ["SchedulingGated"]) ?? reasons,
    href: linkToPods({ status: "Pending" }),
  });
}

function renderClustersStat({ clusters }) {
  const counts = {};
  for (const { row } of clusters) counts[row.status] = (counts[row.status] ?? 0) + 1;
  const problems = Object.keys(counts).filter((status) => status !== "Ready");
  const readyNodes = sum(clusters.map(({ row }) => row.ready_nodes));
  return renderStat({
    label: "Ready clusters",
    value: html`${formatNumber(counts.Ready ?? 0)}
      <small>of ${formatNumber(clusters.length)}</small>`,
    detail: renderStatusCounts(counts, problems) ?? formatCount(readyNodes, "ready node"),
    href: linkToView("clusters"),
  });
}

function renderTotals(snapshot, selected) {
  const summaries = new Map(snapshot.resources.map((summary) => [summary.name, summary]));
  const stats = listResources(snapshot).flatMap((name) => {
    const { free, idle_reserved: reserved, ...rest } = summaries.get(name);
    const total = { ...rest, free: free - reserved, reserved };
    return renderResourceStats(name, splitByModel(name, snapshot, total), selected);
  });
  return html`<section class="totals" aria-label="Totals">
    <div class="stats counts">
      ${renderRunningStat(snapshot)}${renderPendingStat(snapshot)}${renderClustersStat(snapshot)}
    </div>
    <div class="stats resources" .style=${`--count:${stats.length}`}>${stats}</div>
  </section>`;
}

// Explain why nothing is free. Every finished demo ends in this state.
function renderOutageNotice({ clusters }) {
  if (clusters.some(({ row }) => row.status === "Ready")) return nothing;
  return renderNotice("neutral", "No cluster is ready at this time, so no capacity is free. "
    + "To see an earlier state, click the timeline at the bottom.");
}

export function renderOverview(snapshot) {
  const header = renderPageHeader({ title: "Overview" });
  if (!snapshot.clusters.length) return html`${header}${renderNoClusters()}`;
  const resource = getSelectedResource(snapshot);
  const warnings = snapshot.warnings.map((text) => renderNotice("pending", `${text}.`));
  return html`${header}${renderOutageNotice(snapshot)}${warnings}${renderTotals(snapshot, resource)}
    <div class="overview-columns">
      <div class="stack">
        ${renderCapacityByCluster(snapshot, resource)}${renderClusterSummary(snapshot)}
        ${renderTeams(snapshot)}
      </div>
      <div class="stack">
        ${renderPendingPods(snapshot)}${renderStartingPods(snapshot)}${renderRecentEvents(snapshot)}
      </div>
    </div>`;
}
