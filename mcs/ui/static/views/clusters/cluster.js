// The page of one cluster: its capacity, a map and a table of its nodes, and its details.
import { html, nothing } from "../../lit-html.js";
import { renderLabels } from "../../components/labels.js";
import { listCapacities } from "../../components/meter.js";
import { CAPACITY_LEGEND, listCells, renderNodeMap } from "../../components/node-map.js";
import {
  renderCard, renderFacts, renderNotice, renderPageHeader, renderStat,
} from "../../components/page.js";
import { renderResourceStats } from "../../components/resource-stat.js";
import { renderResourceSwitch } from "../../components/resource-switch.js";
import { getTone, renderStatus } from "../../components/status.js";
import { getSelectedResource, listOfferedResources } from "../../core/resources.js";
import { linkToPods, linkToView } from "../../core/router.js";
import { formatCount, formatNumber, getResourceLabel, sum } from "../../format/amounts.js";
import { renderRecentEvents } from "../recent-events.js";
import { renderClaimTable } from "./claim-table.js";
import { renderNodeTable } from "./node-table.js";

const EXPLANATIONS = {
  Lost: "This cluster is lost, because its agent has stopped reporting. mcs places no pods in it, "
    + "and shows the last known state of its nodes.",
  NotReady: "The agent of this cluster has stopped, or has not reported its nodes yet. "
    + "mcs places no pods in it.",
  Cordoned: "This cluster is cordoned, so mcs places no new pods in it.",
  Removing: "This cluster is being removed, so mcs places no new pods in it.",
};

// Render the reason why a cluster and its nodes have no free capacity, if there is one.
export function renderClusterNotice({ status }) {
  return status in EXPLANATIONS ? renderNotice(getTone(status), EXPLANATIONS[status]) : nothing;
}

function renderStats({ name, row }, resources, selected) {
  return html`<section class="stats" aria-label="Capacity">
    ${renderStat({
      label: "Ready nodes",
      value: html`${formatNumber(row.ready_nodes)} <small>of ${formatNumber(row.nodes)}</small>`,
    })}
    ${renderStat({
      label: "Pods",
      value: formatNumber(row.pods),
      detail: "placed by mcs",
      href: linkToPods({ cluster: name }),
    })}
    ${resources.map((resource) => (
      renderResourceStats(resource, listCapacities(resource, row), selected)
    ))}
  </section>`;
}

function describeMap(cluster, resource) {
  const cells = listCells(cluster, resource);
  if (cells[0].nodes > 1) return `Each tile stands for up to ${cells[0].nodes} nodes.`;
  const omitted = cluster.row.nodes - sum(cells.map((cell) => cell.nodes));
  if (!omitted) return "";
  return `${formatCount(omitted, "node has", "nodes have")} no ${getResourceLabel(resource)}.`;
}

function renderTopology(cluster, resources, selected) {
  if (!listCells(cluster, selected).length) return nothing;
  return renderCard({
    title: "Topology",
    actions: renderResourceSwitch(resources, selected),
    flush: true,
    body: html`<div class="card-body">${renderNodeMap(cluster, selected)}</div>
      <div class="card-footer">
        ${CAPACITY_LEGEND}<span class="muted small">${describeMap(cluster, selected)}</span>
      </div>`,
  });
}

function renderDetails({ name, row, pods }) {
  const sources = Object.entries(pods).map(([source, count], index) => html`${index ? ", " : ""}<a
    href=${linkToPods({ cluster: name, source })}>${formatNumber(count)} from ${source}</a>`);
  return renderCard({
    title: "Details",
    body: renderFacts([
      ["Roles", row.roles.join(", ")],
      ["Kubernetes", row.kubernetes],
      ["Conditions", row.conditions.join(", ")],
      ["Pods", sources.length ? sources : null],
      ["Labels", renderLabels(row.labels) ?? "None"],
    ]),
  });
}

export function renderCluster(snapshot, cluster) {
  const { name, row } = cluster;
  const resources = listOfferedResources(row);
  const preferred = getSelectedResource(snapshot);
  const selected = resources.includes(preferred) ? preferred : "cpu";
  return html`
    ${renderPageHeader({
      title: name,
      badge: renderStatus(row.status),
      breadcrumbs: [["Clusters", linkToView("clusters")]],
    })}
    ${renderClusterNotice(row)}
    ${renderStats(cluster, resources, selected)}
    ${renderTopology(cluster, resources, selected)}
    ${renderNodeTable(name, resources)}
    ${renderClaimTable(name)}
    <div class="columns">${renderDetails(cluster)}${renderRecentEvents(snapshot, name)}</div>`;
}
