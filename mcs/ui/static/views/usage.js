// The Usage view, which shows who used which resources in a period and at the selected time.
import { html, nothing } from "../lit-html.js";
import { renderSegments } from "../components/controls.js";
import { renderIcon } from "../components/icons.js";
import {
  renderCard, renderEmpty, renderError, renderLoading, renderPageHeader, renderStat,
} from "../components/page.js";
import { getPeriod, renderPeriodError, renderPeriodPicker } from "../components/period-picker.js";
import { createLookup, fetchJson } from "../core/api.js";
import { getLogEnd } from "../core/live.js";
import { redraw } from "../core/redraw.js";
import { getSelectedResource } from "../core/resources.js";
import { navigate, route } from "../core/router.js";
import { getRevision, getTimeParameters } from "../core/selected-time.js";
import { formatNumber, formatPercent, sum } from "../format/amounts.js";
import { formatDate, formatDuration, formatTime } from "../format/times.js";
import { listHourMeasures, listModelMeasures, listRequestMeasures } from "./usage/measures.js";
import {
  createElectedColumn, FIRST_PAGES, GROUPINGS, nameGroup, renderUsageTable,
} from "./usage/table.js";

// The link parameters that limit the rows, and the fields of a row with which they are compared.
const FILTERS = { namespace: "namespace", source: "source", cluster: "target" };
// The measures that have a total above the table, in addition to the first measure.
const STANDARD_MEASURES = ["cpu", "memory", "pods"];

const lookUpHours = createLookup("usage");
const lookUpRequests = createLookup("requests");
let downloadError = "";

const getGroupingName = () => (GROUPINGS.has(route.by) ? route.by : "namespace");
const listActiveFilters = () => Object.keys(FILTERS).filter((name) => route[name]);
const matchesFilters = (row) => listActiveFilters()
  .every((name) => row[FILTERS[name]] === route[name]);

// Return the fields by which the server groups. They include the fields that are filtered.
function getGroupFields() {
  const filtered = listActiveFilters().map((name) => FILTERS[name]);
  return [...new Set([GROUPINGS.get(getGroupingName()).field, ...filtered])].join(",");
}

async function downloadCsv(period) {
  try {
    const { csv } = await fetchJson("usage-csv", { ...period.parameters, by: getGroupFields() });
    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob([csv], { type: "text/csv" }));
    link.download = `mcs-usage-by-${getGroupingName()}-${formatDate(period.from)}.csv`;
    link.click();
    URL.revokeObjectURL(link.href);
    downloadError = "";
  } catch (error) {
    downloadError = `The download failed: ${error.message}`;
  }
  redraw();
}

const renderFilter = (name) => html`
  <button type="button" class="button" aria-label="Remove the ${name} filter"
    @click=${() => navigate({ [name]: null, ...FIRST_PAGES })}>
    <span class="muted">${name}</span><bdi>${route[name]}</bdi>${renderIcon("close")}
  </button>`;

const renderControls = (period) => html`<div class="card report-controls">
  ${renderPeriodPicker(period)}
  <div class="field usage-grouping">
    <span aria-hidden="true">Group by</span>
    ${renderSegments({
      label: "Group by",
      options: [...GROUPINGS].map(([name, { label }]) => [name, label]),
      selected: getGroupingName(),
      onSelect: (name) => navigate({ by: name, ...FIRST_PAGES }),
    })}
  </div>
  ${listActiveFilters().map(renderFilter)}
</div>`;

// Render the total of each main resource, and the group with the largest share of it.
function renderTotals(rows, measures) {
  const renderTotal = ({ label, read, formatTotal }) => {
    const total = sum(rows.map(read));
    const top = rows.reduce((best, row) => (read(row) > read(best) ? row : best));
    const name = nameGroup(top, GROUPINGS.get(getGroupingName()));
    const share = formatPercent(read(top) / total);
    const detail = total > 0 && html`Most: <strong class="word">${name}</strong> (${share})`;
    return renderStat({ label, value: formatTotal(total), detail });
  };
  const main = measures.filter(({ key }, index) => !index || STANDARD_MEASURES.includes(key));
  return html`<section class="stats" aria-label="Totals">${main.map(renderTotal)}</section>`;
}

// Return the rows of a lookup, or null while they load. The rows for another time stay visible
// until the new rows arrive, but rows with another grouping do not.
function readRows({ data, parameters }) {
  return data && parameters.by === getGroupFields() ? data.rows.filter(matchesFilters) : null;
}

function describePeriod({ from, to, isPartial }) {
  const times = `${formatTime(from, getLogEnd())} to ${formatTime(to, from)}`;
  const coverage = isPartial ? ". The event log covers only this part of the period." : "";
  return `${times} (${formatDuration(to - from)})${coverage}`;
}

function renderModels({ title, rows, field, format, pageParameter }) {
  const measures = listModelMeasures(rows, field, format);
  if (!measures.length) return nothing;
  const users = rows.filter((row) => measures.some(({ read }) => read(row)));
  const by = getGroupingName();
  const body = renderUsageTable({ label: title, rows: users, measures, by, pageParameter });
  return renderCard({ title, body, flush: true });
}

const ELECTED_NOTE = html`<p class="card-footer muted small">
  Elected is the part of the GPU hours, or else CPU hours, that mcs scheduled.</p>`;

function renderHours(period, scarcest) {
  if (period.problem) return nothing;
  const lookup = lookUpHours({ ...period.parameters, by: getGroupFields() }, period.revision);
  if (lookup.error) return renderError(lookup.error);
  const [title, rows] = ["Usage in the period", readRows(lookup)];
  if (!rows) return renderCard({ title, body: renderLoading() });
  const measures = listHourMeasures(rows, scarcest);
  const hasOtherPods = rows.some((row) => row.elected_pod_hours < row.pod_hours);
  const extraColumns = hasOtherPods ? [createElectedColumn(rows)] : [];
  const table = html`
    ${renderUsageTable({ label: title, rows, measures, by: getGroupingName(), extraColumns })}
    ${hasOtherPods ? ELECTED_NOTE : nothing}`;
  return html`<div class="stack" aria-busy=${!lookup.isCurrent}>
    ${rows.length ? renderTotals(rows, measures) : nothing}
    ${renderCard({
      title,
      actions: html`<span class="muted small">${describePeriod(period)}</span>`,
      body: rows.length ? table : renderEmpty("No pods ran in this period"),
      flush: true,
    })}
    ${renderModels({
      title: "GPU hours by model", rows, field: "gpu_model_hours", pageParameter: "models_page",
    })}
  </div>`;
}

function renderRequests(snapshot, scarcest) {
  const lookup = lookUpRequests({ ...getTimeParameters(), by: getGroupFields() }, getRevision());
  const [title, rows] = ["Requests at the selected time", readRows(lookup)];
  const renderBody = () => {
    if (!rows) return lookup.error ? renderError(lookup.error) : renderLoading();
    if (!rows.length) return renderEmpty("No pods are running at this time");
    const measures = listRequestMeasures(rows, scarcest);
    return renderUsageTable({
      label: title, rows, measures, by: getGroupingName(), pageParameter: "requests_page",
    });
  };
  const time = formatTime(snapshot.time_ms, getLogEnd());
  const actions = html`<span class="muted small">${time}. Pending pods do not count.</span>`;
  return html`${renderCard({ title, actions, body: renderBody(), flush: true })}
    ${renderModels({
      title: "GPUs in use by model",
      rows: rows ?? [],
      field: "gpu_models",
      format: formatNumber,
      pageParameter: "requested_models_page",
    })}`;
}

export function renderUsage(snapshot) {
  if (!getLogEnd()) {
    return html`${renderPageHeader({ title: "Usage" })}
      <div class="card">${renderEmpty("No usage yet", "The event log is empty.")}</div>`;
  }
  // Older links show the usage over the range of the timeline with `held=over`.
  const period = getPeriod(route.held === "over" ? "timeline" : "24h");
  const scarcest = getSelectedResource(snapshot);
  return html`
    ${renderPageHeader({
      title: "Usage",
      description: "The resources that all pods requested, multiplied by the time for which they ran.",
      actions: html`<button type="button" class="button" ?disabled=${Boolean(period.problem)}
        @click=${() => downloadCsv(period)}>${renderIcon("download")}Download CSV</button>`,
    })}
    ${renderControls(period)}
    ${renderPeriodError(period)}
    ${downloadError ? renderError(downloadError) : nothing}
    ${renderHours(period, scarcest)}
    ${renderRequests(snapshot, scarcest)}`;
}
