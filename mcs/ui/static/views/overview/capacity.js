// The card of the Overview that shows where the selected resource is free.
import { html, nothing } from "../../lit-html.js";
import {
  getCapacity, listCapacities, renderCapacityMeter, renderReserved,
} from "../../components/meter.js";
import {
  CAPACITY_LEGEND, getCellCapacity, listCells, renderNodeMap,
} from "../../components/node-map.js";
import { renderCard } from "../../components/page.js";
import { renderResourceSwitch } from "../../components/resource-switch.js";
import { renderStatus } from "../../components/status.js";
import { listResources } from "../../core/resources.js";
import { linkToCluster, linkToView } from "../../core/router.js";
import {
  formatCount, formatQuantity, formatShareParts, getResourceLabel,
} from "../../format/amounts.js";

const MAX_CLUSTERS = 6;
// A cluster with more nodes than this gets one meter instead of a tile for each node.
const MAX_TILES = 64;

// Describe the largest free amount on one node, which limits the size of a new pod.
function describeLargestFreeAmount(cells, resource) {
  if (cells.length < 2 || cells.some((cell) => cell.nodes > 1)) return "";
  const largest = Math.max(...cells.map((cell) => getCellCapacity(cell, resource).free));
  return largest ? `Up to ${formatQuantity(resource, largest)} on one node` : "";
}

function renderModel(cluster, resource, capacity) {
  const { name, row } = cluster;
  const { model, label, reserved } = capacity;
  const cells = listCells(cluster, resource, model);
  const hasTiles = cells.length <= MAX_TILES && cluster.cells.every((cell) => cell.nodes === 1);
  const [free, total] = formatShareParts(resource, capacity.free, capacity.allocatable);
  const largest = describeLargestFreeAmount(cells, resource);
  return html`<li>
    <div class="capacity-cluster">
      <a href=${linkToCluster(name)} data-key="cluster ${name} ${model}">${name}</a>
      ${label ? html`<span>${label}</span>` : nothing}
      ${row.status === "Ready" ? nothing : renderStatus(row.status)}
    </div>
    <div class="capacity-free numeric">
      <strong>${free}</strong> <span class="muted">of ${total} free</span>
    </div>
    ${hasTiles
      ? renderNodeMap(cluster, resource, { compact: true, model })
      : renderCapacityMeter(capacity)}
    <div class="capacity-note muted small">${renderReserved(resource, reserved)}${
      reserved && largest ? " · " : ""}${largest}</div>
  </li>`;
}

const renderCluster = (cluster, resource) => listCapacities(resource, cluster.row)
  .map((capacity) => renderModel(cluster, resource, capacity));

function renderOmitted(listedCount, matchingCount, clusterCount, resource) {
  if (listedCount < matchingCount) {
    return html`<a href=${linkToView("clusters", { sort: `-${resource}` })}>
      Show all ${formatCount(clusterCount, "cluster")}</a>`;
  }
  const others = clusterCount - matchingCount;
  if (!others) return nothing;
  return html`<span class="muted small">${formatCount(others, "cluster has", "clusters have")}
    no ${getResourceLabel(resource)}.</span>`;
}

export function renderCapacityByCluster(snapshot, resource) {
  // A full cluster comes before a cluster that accepts no pods.
  const getRank = ({ row }) => (row.status === "Ready" ? getCapacity(resource, row).free : -1);
  const matching = snapshot.clusters
    .filter(({ row }) => row.allocatable[resource])
    .sort((first, second) => getRank(second) - getRank(first));
  const listed = matching.slice(0, MAX_CLUSTERS);
  return renderCard({
    title: "Free capacity",
    actions: renderResourceSwitch(listResources(snapshot), resource),
    flush: true,
    body: html`
      <ul class="rows capacity-list" aria-label="Clusters">
        ${listed.map((cluster) => renderCluster(cluster, resource))}
      </ul>
      <div class="card-footer">
        ${CAPACITY_LEGEND}
        ${renderOmitted(listed.length, matching.length, snapshot.clusters.length, resource)}
      </div>`,
  });
}
