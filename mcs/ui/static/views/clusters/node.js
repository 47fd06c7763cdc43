// The page of one node: its capacity and its pods.
import { html, nothing } from "../../lit-html.js";
import { renderSegments } from "../../components/controls.js";
import { renderLabels } from "../../components/labels.js";
import { listCapacities } from "../../components/meter.js";
import {
  renderCard, renderEmpty, renderError, renderFacts, renderLoading, renderNotice, renderPageHeader,
} from "../../components/page.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { renderResourceStats } from "../../components/resource-stat.js";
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
import { createPodColumns, createRequestColumn, getPodRowClass } from "../pods/columns.js";
import { renderClusterNotice } from "./cluster.js";

const PAGE_SIZE = 50;
const MINUTE_MS = 60000;
const SHORTCUTS = [[60 * MINUTE_MS, "1 h ago"], [10 * MINUTE_MS, "10 min ago"], [0, "Latest"]];
// A pod that has ended keeps the name of its node, but no longer uses the node.
const STATUSES_ON_NODE = "Starting,Running,Terminating,Unknown";

const lookUpNode = createLookup("nodes");
const lookUpPods = createLookup("pods");
const lookUpOtherPods = createLookup("other-pods");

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
  const { name, namespace, ready, status, restarts, age } = createPodColumns(nowMs);
  return [name, namespace, ready, status, restarts, ...resources.map(createRequestColumn), age];
}

// Render the pods that are not elected. Agents report neither their status nor their age.
function renderOtherPods(node, resources) {
  if (!node.other_pods) return nothing;
  const title = "Pods that are not elected";
  const request = { cluster: node.cluster, node: node.name, ...getTimeParameters() };
  // The server reads the names from the event log, which is too slow to repeat for every update.
  const revision = `${node.other_pods} ${Math.floor(getLogEnd() / MINUTE_MS)}`;
  const { data, error, parameters } = lookUpOtherPods(request, revision);
  if (!data || parameters.cluster !== node.cluster || parameters.node !== node.name) {
    return renderCard({ title, body: error ? renderError(error) : renderLoading() });
  }
  const columns = [
    { label: "Name", render: ({ name }) => name },
    { label: "Namespace", render: ({ namespace }) => namespace || "Unknown" },
    ...resources.map(createRequestColumn),
  ];
  const body = renderTable({ label: title, columns, rows: data.pods });
  return renderCard({ title, flush: true, body });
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
  if (!data.total) return renderEmpty("No elected pods run on this node at this time");
  return html`<div aria-busy=${!isCurrent}>
    ${renderTable({
      label: "Pods on this node",
      columns: createColumns(resources, data.time_ms),
      rows: data.pods,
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
      ${resources.map((resource) => renderResourceStats(resource, listCapacities(resource, node)))}
    </section>
    ${renderCard({ title: "Elected pods", flush: true, body: renderPods(node, resources) })}
    ${renderOtherPods(node, resources)}
    ${renderCard({
      title: "Details",
      body: renderFacts([
        ["Pool", node.pool],
        ["Taints", node.taints.join(", ")],
        ["Labels", renderLabels(node.labels) ?? "None"],
      ]),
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
