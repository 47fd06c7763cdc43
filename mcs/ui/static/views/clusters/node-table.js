// The table of a cluster's nodes, which the server searches, sorts and pages.
import { html } from "../../lit-html.js";
import { renderSearchField } from "../../components/controls.js";
import { renderCard, renderEmpty, renderError, renderLoading } from "../../components/page.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { renderStatus } from "../../components/status.js";
import { renderTable } from "../../components/table.js";
import { createLookup } from "../../core/api.js";
import { linkToNode, navigate, route } from "../../core/router.js";
import { getRevision, getTimeParameters } from "../../core/selected-time.js";
import { formatNumber } from "../../format/amounts.js";
import { createCapacityColumns } from "./capacity-columns.js";

const PAGE_SIZE = 25;

const lookUpNodes = createLookup("nodes");

function createColumns(nodes, resources) {
  const hasPools = nodes.some((node) => node.pool);
  return [
    {
      label: "Name",
      sortKey: "name",
      render: ({ cluster, name }) => html`
        <a href=${linkToNode(cluster, name)} data-key="node ${name}">${name}</a>`,
    },
    { label: "Status", sortKey: "status", render: (node) => renderStatus(node.status) },
    ...(hasPools ? [{ label: "Pool", render: (node) => node.pool }] : []),
    { label: "Elected pods", sortKey: "pods", numeric: true, render: ({ pods }) => formatNumber(pods) },
    { label: "Other pods", numeric: true, render: (node) => formatNumber(node.other_pods) },
    ...createCapacityColumns(resources),
  ];
}

function renderResults(cluster, resources) {
  const sort = route.sort ?? "name";
  const { data, error, isCurrent, parameters } = lookUpNodes({
    cluster,
    search: route.search,
    sort,
    offset: getPageOffset(PAGE_SIZE),
    limit: PAGE_SIZE,
    ...getTimeParameters(),
  }, getRevision());
  if (!data || parameters.cluster !== cluster) return error ? renderError(error) : renderLoading();
  if (!data.total) return renderEmpty(parameters.search ? "No nodes match" : "No nodes");
  return html`<div aria-busy=${!isCurrent}>
    ${renderTable({
      label: "Nodes",
      columns: createColumns(data.nodes, resources),
      rows: data.nodes,
      sort,
      onSort: (order) => navigate({ sort: order, page: null }),
    })}
    ${renderPager({ count: data.total, pageSize: PAGE_SIZE })}
  </div>`;
}

export function renderNodeTable(cluster, resources) {
  return renderCard({
    title: "Nodes",
    actions: renderSearchField({
      label: "Filter nodes",
      value: route.search,
      onInput: (search) => navigate({ search, page: null }, { replace: true }),
    }),
    flush: true,
    body: renderResults(cluster, resources),
  });
}
