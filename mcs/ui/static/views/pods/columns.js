// The columns of tables that list pods.
import { html, nothing } from "../../lit-html.js";
import { renderPodLink } from "../../components/pod-link.js";
import { renderPodReason } from "../../components/sentence.js";
import { renderPodStatus } from "../../components/status.js";
import { NO_VALUE } from "../../components/table.js";
import { getSelectedResource, isAccelerator, listResources } from "../../core/resources.js";
import { getPodKey, linkToCluster, linkToNode, route } from "../../core/router.js";
import { formatAmount, formatQuantity, getResourceLabel } from "../../format/amounts.js";
import { formatAge } from "../../format/times.js";

export const renderDetail = (content) => (
  content ? html`<span class="cell-detail">${content}</span>` : nothing
);

export const renderReason = (reason) => (
  reason ? html`<span class="pod-reason">${renderPodReason(reason)}</span>` : nothing
);

export const renderClusterLink = (name) => html`<a href=${linkToCluster(name)}>${name}</a>`;

// Render where a pod runs, and the reason if it does not run.
function renderPlacement({ cluster, node, model, reason }) {
  return html`${cluster ? renderClusterLink(cluster) : nothing}
    ${renderDetail(node && html`<a href=${linkToNode(cluster, node)}>${node}</a>`)}
    ${renderDetail(!model.includes("/") && model)}${renderReason(reason)}`;
}

export function getPodRowClass(row) {
  const isSelected = row.uid && getPodKey(row) === route.pod;
  return [isSelected && "selected", row.isChild && "child"].filter(Boolean).join(" ");
}

// Return the columns that describe a pod at the time `nowMs`, by name.
export const createPodColumns = (nowMs) => ({
  name: {
    label: "Name",
    sortKey: "name",
    render: (pod) => html`<span class="pod-name">${renderPodLink(pod)}</span>`,
  },
  namespace: {
    label: "Namespace",
    sortKey: "namespace",
    render: ({ namespace, source }) => html`${namespace}${renderDetail(`from ${source}`)}`,
  },
  ready: {
    label: "Ready",
    numeric: true,
    render: ({ ready, containers }) => (containers ? `${ready}/${containers}` : NO_VALUE),
  },
  status: { label: "Status", sortKey: "status", render: renderPodStatus },
  restarts: { label: "Restarts", sortKey: "restarts", numeric: true, render: (pod) => pod.restarts },
  placement: { label: "Placement", sortKey: "cluster", prose: true, render: renderPlacement },
  age: {
    label: "Age",
    sortKey: "created",
    numeric: true,
    // The oldest pod has the earliest creation time.
    isReversed: true,
    render: ({ created }) => formatAge(created, nowMs) || NO_VALUE,
  },
});

export const createRequestColumn = (name) => ({
  label: getResourceLabel(name),
  sortKey: name,
  numeric: true,
  render: ({ requests }) => (requests[name] ? formatAmount(name, requests[name]) : NO_VALUE),
});

// Return the columns for the requests of a pod. Several kinds of accelerators share one column,
// because a pod rarely requests more than one kind.
export function createRequestColumns(snapshot) {
  const resources = listResources(snapshot);
  const accelerators = resources.filter(isAccelerator);
  if (accelerators.length <= 1) return resources.map(createRequestColumn);
  const selected = getSelectedResource(snapshot);
  const renderAccelerators = ({ requests }) => {
    const names = accelerators.filter((name) => requests[name]);
    if (!names.length) return NO_VALUE;
    return names.map((name) => html`<div>${formatQuantity(name, requests[name])}</div>`);
  };
  return [createRequestColumn("cpu"), createRequestColumn("memory"), {
    label: "Accelerators",
    sortKey: accelerators.includes(selected) ? selected : accelerators[0],
    numeric: true,
    render: renderAccelerators,
  }];
}
