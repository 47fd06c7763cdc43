// A table of the Usage view, with a row for each group and a column of bars for each measure.
import { html, nothing } from "../../lit-html.js";
import { renderMeter } from "../../components/meter.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { renderTable, sortRows } from "../../components/table.js";
import { linkToPods, navigate, route } from "../../core/router.js";
import { formatPercent, sum } from "../../format/amounts.js";

const PAGE_SIZE = 25;
const SERVICE_ACCOUNT = /^system:serviceaccount:([^:]*):/;
const TOTAL = Symbol("total");

// The link parameters that return every table of the view to its first page.
export const FIRST_PAGES = {
  page: null, models_page: null, requests_page: null, requested_models_page: null,
};

// The ways to group, by their names in links. `field` is the field of a row that names its group.
export const GROUPINGS = new Map([
  ["namespace", { label: "Namespace", field: "namespace" }],
  ["user", { label: "User", field: "user" }],
  ["source", { label: "Source", field: "source" }],
  ["cluster", { label: "Cluster", field: "target" }],
]);

export function nameGroup(row, { field }) {
  return row[field].replace(SERVICE_ACCOUNT, "$1/") || "Unknown";
}

function renderName(row, by) {
  if (row === TOTAL) return "Total";
  const name = nameGroup(row, GROUPINGS.get(by));
  // The Pods view lists only elected pods.
  if (by !== "user" && !row.elected_pod_hours && !row.has_elected_pods) return name;
  if (by !== "user") return html`<a href=${linkToPods({ [by]: name })}>${name}</a>`;
  const isServiceAccount = SERVICE_ACCOUNT.test(row.user);
  return html`<span class="usage-user">${name}</span>
    ${isServiceAccount ? html`<small class="muted">service account</small>` : nothing}`;
}

function createColumn({ key, label, read, format }, rows) {
  const total = sum(rows.map(read));
  const render = (row) => {
    if (row === TOTAL) return format(total);
    const share = total ? read(row) / total : 0;
    return html`<span class="usage-amount" title="${formatPercent(share)} of the total">
      <span class=${share ? nothing : "muted"}>${format(read(row))}</span>${renderMeter(share)}
    </span>`;
  };
  return { label, sortKey: key, numeric: true, value: read, render };
}

// Return the column with the part of a group's hours that elected pods used, as in `mcs usage`.
export function createElectedColumn(rows) {
  const render = (row) => {
    const add = (field) => sum((row === TOTAL ? rows : [row]).map((each) => each[field]));
    const field = ["gpu_hours", "core_hours", "memory_gib_hours", "pod_hours"].find(add);
    return formatPercent(add(`elected_${field}`) / add(field));
  };
  return { label: "Elected", numeric: true, render };
}

// Render the rows, whose groups have the kind `by`. A bar shows a group's share of the total.
export function renderUsageTable({
  label, rows, measures, by, extraColumns = [], pageParameter = "page",
}) {
  const grouping = GROUPINGS.get(by);
  const columns = [
    {
      label: grouping.label,
      sortKey: "name",
      value: (row) => nameGroup(row, grouping),
      render: (row) => renderName(row, by),
    },
    ...measures.map((measure) => createColumn(measure, rows)),
    ...extraColumns,
  ];
  const canSort = route.sort
    && columns.some(({ sortKey }) => sortKey === route.sort.replace(/^-/, ""));
  const sort = canSort ? route.sort : `-${measures[0].key}`;
  // Groups that are equal in the sorted column, such as those without GPUs, are ordered by CPU.
  const sorted = sortRows(sortRows(rows, columns, "-cpu"), columns, sort);
  const offset = getPageOffset(PAGE_SIZE, pageParameter);
  return html`<div class="usage-table">
    ${renderTable({
      label,
      columns,
      rows: sorted.slice(offset, offset + PAGE_SIZE),
      sort,
      onSort: (order) => navigate({ sort: order, ...FIRST_PAGES }),
      footer: TOTAL,
    })}
    ${renderPager({ count: rows.length, pageSize: PAGE_SIZE, parameter: pageParameter })}
  </div>`;
}
