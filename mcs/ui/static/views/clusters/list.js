// The table of all clusters.
import { html } from "../../lit-html.js";
import { renderSearchField } from "../../components/controls.js";
import { renderEmpty, renderPageHeader } from "../../components/page.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { renderStatus } from "../../components/status.js";
import { renderTable, sortRows } from "../../components/table.js";
import { listResources } from "../../core/resources.js";
import { linkToCluster, linkToPods, navigate, route } from "../../core/router.js";
import { formatCount, formatNumber, sum } from "../../format/amounts.js";
import { createCapacityColumns } from "./capacity-columns.js";
import { renderClaimTable } from "./claim-table.js";

const PAGE_SIZE = 50;
// The clusters that need attention come first.
const STATUS_ORDER = ["Lost", "NotReady", "Removing", "Cordoned", "Ready"];

export const CLUSTER_COLUMNS = {
  name: {
    label: "Name",
    sortKey: "name",
    value: (row) => row.name,
    render: ({ name }) => html`
      <a href=${linkToCluster(name)} data-key="cluster ${name}">${name}</a>`,
  },
  status: {
    label: "Status",
    sortKey: "status",
    value: (row) => STATUS_ORDER.indexOf(row.status),
    render: (row) => renderStatus(row.status),
  },
  nodes: {
    label: "Ready nodes",
    sortKey: "nodes",
    numeric: true,
    value: (row) => row.ready_nodes,
    render: (row) => html`${formatNumber(row.ready_nodes)}
      <span class="muted">of ${formatNumber(row.nodes)}</span>`,
  },
  pods: {
    label: "Elected pods",
    sortKey: "pods",
    numeric: true,
    value: (row) => row.pods,
    render: ({ name, pods }) => (
      pods ? html`<a href=${linkToPods({ cluster: name })}>${formatNumber(pods)}</a>` : "0"
    ),
  },
};

export const renderNoClusters = () => html`<div class="card">${renderEmpty(
  "No cluster has joined yet",
  html`Add clusters with <code>mcs install</code>. They appear here when their agents connect.`,
)}</div>`;

// Return whether each word of the search occurs in a cluster's name, status, labels or models.
function matchesSearch({ name, status, labels, accelerators }, search = "") {
  const labelTexts = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
  const models = accelerators.map(({ model }) => model);
  const text = [name, status, ...models, ...labelTexts].join(" ").toLowerCase();
  return search.toLowerCase().split(/\s+/).every((word) => text.includes(word));
}

function renderClusterTable(snapshot, rows) {
  const capacityColumns = createCapacityColumns(listResources(snapshot));
  const columns = [...Object.values(CLUSTER_COLUMNS), ...capacityColumns];
  const sort = route.sort ?? "status";
  const offset = getPageOffset(PAGE_SIZE);
  return html`${renderTable({
    label: "Clusters",
    columns,
    rows: sortRows(rows, columns, sort).slice(offset, offset + PAGE_SIZE),
    sort,
    onSort: (order) => navigate({ sort: order, page: null }),
  })}${renderPager({ count: rows.length, pageSize: PAGE_SIZE })}`;
}

export function renderClusterList(snapshot) {
  const allRows = snapshot.clusters.map((cluster) => cluster.row);
  if (!allRows.length) return html`${renderPageHeader({ title: "Clusters" })}${renderNoClusters()}`;
  const rows = allRows.filter((row) => matchesSearch(row, route.search));
  const nodes = formatCount(sum(allRows.map((row) => row.nodes)), "node");
  const description = `${formatCount(allRows.length, "cluster")} with ${nodes}`;
  return html`${renderPageHeader({ title: "Clusters", description })}
    <div class="card">
      <div class="filters">${renderSearchField({
        label: "Filter clusters",
        placeholder: "Filter by name, status, label or GPU model",
        value: route.search,
        onInput: (search) => navigate({ search, page: null }, { replace: true }),
      })}</div>
      ${rows.length ? renderClusterTable(snapshot, rows) : renderEmpty("No clusters match")}
    </div>
    ${renderClaimTable()}`;
}
