// The page of one node: its capacity and its pods.
import { html, nothing } from "../../lit-html.js";
import { renderSegments } from "../../components/controls.js";
import { renderLabels } from "../../components/labels.js";
import { getCapacity } from "../../components/meter.js";
import {
  renderCard, renderEmpty, renderError, renderFacts, renderLoading, renderNotice, renderPageHeader,
} from "../../components/page.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { renderResourceStat } from "../../components/resource-stat.js";
import { renderStatus } from "../../components/status.js";
import { renderTable } from "../../components/table.js";
import { createLookup } from "../../core/api.js";
import { getLogEnd } from "../../core/live.js";
import { getLogStart } from "../../core/log-timeline.js";
import { listOfferedResources } from "../../core/resources.js";
import { linkToCluster, linkToView, navigate, route } from "../../core/router.js";
import {
  getRevision, getSelectedTime, getTimeParameters, selectTime,
} from "../../core/selected-time.js";
import { formatCount } from "../../format/amounts.js";
import { createPodColumns, createRequestColumn, getPodRowClass } from "../pods/columns.js";
import { renderClusterNotice } from "./cluster.js";

const PAGE_SIZE = 50;
const MINUTE_MS = 60000;
const SHORTCUTS = [[60 * MINUTE_MS, "1 h ago"], [10 * MINUTE_MS, "10 min ago"], [0, "Latest"]];
// A pod that has ended keeps the name of its node, but no longer uses the node.
const STATUSES_ON_NODE = "Starting,Running,Terminating,Unknown";

const lookUpNode = createLookup("nodes");
const lookUpPods = createLookup("pods");

// Render buttons for the most common questions about the past of a node.
function renderTimeShortcuts() {
  const options = SHORTCUTS.filter(([agoMs]) => getLogEnd() - agoMs >= getLogStart());
  if (options.length === 1) return null;
  // The end of a live log keeps moving, so compare whole minutes.
  const minutesAgo = Math.floor((getLogEnd() - getSelectedTime()) / MINUTE_MS);
  return renderSegments({
    label: "Show the node",
    options,
    selected: getSelectedTime() === null ? 0 : minutesAgo * MINUTE_MS || null,
    onSelect: (agoMs) => selectTime(getLogEnd() - agoMs),
  });
}

function createColumns(resources, nowMs) {
  const { name, namespace, status, age } = createPodColumns(nowMs);
  // The row of the other pods has only a name and requests.
  const forPods = (column) => (
    { ...column, render: (row) => (row.summary ? nothing : column.render(row)) }
  );
  return [
    { ...name, render: (row) => row.summary ?? name.render(row) },
    ...[namespace, status].map(forPods),
    ...resources.map(createRequestColumn),
    forPods(age),
  ];
}

function renderPods(node, resources) {
  const sort = route.sort ?? "name";
  const { data, error, isCurrent, parameters } = lookUpPods({
    cluster: node.cluster,
    node: node.name,
    status: STATUSES_ON_NODE,
    sort,
    offset: getPageOffset(PAGE_SIZE),
    limit: PAGE_SIZE,
    ...getTimeParameters(),
  }, getRevision());
  if (!data || parameters.node !== node.name) return error ? renderError(error) : renderLoading();
  const otherPods = {
    summary: html`<span class="muted">
      ${formatCount(node.other_pods, "other pod")}, not placed by mcs</span>`,
    requests: node.other_requests,
  };
  const rows = [...data.pods, ...(node.other_pods ? [otherPods] : [])];
  if (!data.total && !rows.length) return renderEmpty("No pods run on this node at this time");
  return html`<div aria-busy=${!isCurrent}>
    ${renderTable({
      label: "Pods on this node",
      columns: createColumns(resources, data.time_ms),
      rows,
      rowClass: getPodRowClass,
      sort,
      onSort: (order) => navigate({ sort: order, page: null }),
    })}
    ${renderPager({ count: data.total, pageSize: PAGE_SIZE })}
  </div>`;
}

function renderContent(cluster, node) {
  const resources = listOfferedResources(node);
  const holders = node.reserved_for.join(", ");
  return html`
    ${renderClusterNotice(cluster.row)}
    ${holders ? renderNotice("pending", `This node is reserved for ${holders}.`) : nothing}
    <section class="stats" aria-label="Capacity">
      ${resources.map((resource) => renderResourceStat(resource, getCapacity(resource, node)))}
    </section>
    ${renderCard({ title: "Pods", flush: true, body: renderPods(node, resources) })}
    ${renderCard({
      title: "Details",
      body: renderFacts([["Pool", node.pool], ["Labels", renderLabels(node.labels) ?? "None"]]),
    })}`;
}

function renderPlaceholder(isLoaded, error) {
  if (error) return renderError(error);
  if (!isLoaded) return renderLoading();
  return html`<div class="card">${renderEmpty(
    "This node is not in the cluster at the selected time",
    "Check its name, or select another time on the timeline.",
  )}</div>`;
}

export function renderNode(cluster, name) {
  const request = { cluster: cluster.name, name, ...getTimeParameters() };
  const { data, error, parameters } = lookUpNode(request, getRevision());
  const isLoaded = data && parameters.cluster === cluster.name && parameters.name === name;
  const node = isLoaded ? data.nodes[0] : null;
  return html`
    ${renderPageHeader({
      title: name,
      badge: node ? renderStatus(node.status) : null,
      breadcrumbs: [
        ["Clusters", linkToView("clusters")],
        [cluster.name, linkToCluster(cluster.name)],
      ],
      actions: renderTimeShortcuts(),
    })}
    ${node ? renderContent(cluster, node) : renderPlaceholder(isLoaded, error)}`;
}
