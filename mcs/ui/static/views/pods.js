// The Pods view. The server searches, groups, sorts and pages the pods, so that the browser never
// holds more than one page of them.
import { html, nothing } from "../lit-html.js";
import { renderEmpty, renderError, renderLoading, renderPageHeader } from "../components/page.js";
import { getPageOffset, renderPager } from "../components/pager.js";
import { renderTable } from "../components/table.js";
import { createLookup } from "../core/api.js";
import { navigate, route } from "../core/router.js";
import { getRevision, getTimeParameters } from "../core/selected-time.js";
import { formatCount } from "../format/amounts.js";
import { createPodColumns, createRequestColumns, getPodRowClass } from "./pods/columns.js";
import { clearFilters, getFilters, hasFilters, renderFilters } from "./pods/filters.js";
import { adaptColumnsToWorkloads, listWorkloadRows } from "./pods/workloads.js";

const PAGE_SIZE = 50;
// This order puts the pods that need attention first.
const DEFAULT_SORT = "status";

const lookUpPods = createLookup("pods");

function renderNoPods() {
  if (!hasFilters()) {
    return renderEmpty(
      "There are no pods at this time",
      html`mcs schedules the pods that have the annotation
        <code>multicluster.admiralty.io/elect</code>.`,
    );
  }
  return renderEmpty("No pods match at this time", html`
    <button type="button" class="link" @click=${clearFilters}>Clear the filters</button>, or select
    an earlier time on the timeline to find a pod that has been deleted. Pods that are not elected
    appear only on the page of their node.`);
}

function renderPodTable(snapshot, data, { group, sort, offset, limit, ...filters }) {
  const { age, ...others } = createPodColumns(data.time_ms);
  const columns = [...Object.values(others), ...createRequestColumns(snapshot), age];
  return html`
    ${renderTable({
      label: "Pods",
      columns: group ? adaptColumnsToWorkloads(columns) : columns,
      rows: group ? listWorkloadRows(data, filters, sort) : data.pods,
      rowClass: getPodRowClass,
      sort,
      onSort: (order) => navigate({ sort: order, page: null }),
    })}
    ${renderPager({ count: data.count, pageSize: PAGE_SIZE })}`;
}

function renderResults(snapshot, { data, error, isCurrent, parameters }) {
  if (!data) return error ? renderError(error) : renderLoading();
  return html`<div class=${parameters.group ? "grouped" : nothing} aria-busy=${!isCurrent}
    data-results="pods" data-search=${parameters.search ?? ""}
    data-page=${parameters.offset / PAGE_SIZE + 1}>
    ${data.total ? renderPodTable(snapshot, data, parameters) : renderNoPods()}
  </div>`;
}

function describeResults({ data, parameters }) {
  if (!data) return "The pods that mcs schedules";
  const pods = formatCount(data.total, hasFilters() ? "matching pod" : "elected pod");
  if (!parameters.group || !data.total) return pods;
  return `${pods} in ${formatCount(data.count, "workload")}`;
}

export function renderPods(snapshot) {
  const result = lookUpPods({
    ...getFilters(),
    ...getTimeParameters(),
    group: route.group === "none" ? "" : "workload",
    sort: route.sort ?? DEFAULT_SORT,
    offset: getPageOffset(PAGE_SIZE),
    limit: PAGE_SIZE,
  }, getRevision());
  return html`${renderPageHeader({ title: "Pods", description: describeResults(result) })}
    <div class="card">
      ${renderFilters(snapshot, result.data)}${renderResults(snapshot, result)}
    </div>`;
}
