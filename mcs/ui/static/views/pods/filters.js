// The search and the filters above the table of pods.
import { html, nothing } from "../../lit-html.js";
import { renderSearchField, renderSegments, renderSelect } from "../../components/controls.js";
import { renderIcon } from "../../components/icons.js";
import { getTone } from "../../components/status.js";
import { navigate, route } from "../../core/router.js";
import { formatNumber, sum } from "../../format/amounts.js";

// The parameters that select pods. They have the same names in links and in requests.
const FILTERS = ["search", "status", "cluster", "node", "namespace", "source", "workload"];
const STATUSES = [
  "Pending", "SchedulingGated", "Starting", "Running", "Terminating", "Unknown", "Failed",
  "Succeeded",
];
// These statuses have a button even if no pod has them.
const MAIN_STATUSES = ["Pending", "Running"];

export const getFilters = () => Object.fromEntries(FILTERS.map((name) => [name, route[name]]));
export const hasFilters = () => FILTERS.some((name) => route[name]);

const setFilters = (changes, options) => navigate({ ...changes, page: null }, options);

export function clearFilters() {
  setFilters(Object.fromEntries(FILTERS.map((name) => [name, null])));
}

// Render a menu for the filter `name`. The selected value is listed even if it does not exist at
// the selected time, because the menu would otherwise hide an active filter.
function renderFilterMenu(name, label, values, otherChanges = {}) {
  const selected = route[name] ?? "";
  const listed = !selected || values.includes(selected) ? values : [selected, ...values];
  return html`<span class=${selected ? "filter-menu active" : "filter-menu"}>${renderSelect({
    label,
    options: [["", `All ${name}s`], ...listed.map((value) => [value, value])],
    selected,
    onSelect: (value) => setFilters({ [name]: value, ...otherChanges }),
  })}</span>`;
}

// Render the menu of nodes, which is only short enough within one cluster.
function renderNodeMenu(snapshot) {
  const cells = snapshot.clusters.find(({ name }) => name === route.cluster)?.cells ?? [];
  const names = cells.every((cell) => cell.nodes === 1) ? cells.map((cell) => cell.node) : [];
  return names.length || route.node ? renderFilterMenu("node", "Node", names) : nothing;
}

function renderStatusButtons(counts) {
  const selected = route.status ?? "";
  const selectedStatuses = selected.split(",");
  const renderCount = (count) => html`<span class="count">${formatNumber(count)}</span>`;
  const options = STATUSES
    .filter((name) => counts[name] || [...MAIN_STATUSES, ...selectedStatuses].includes(name))
    .map((name) => [name, html`
      <span class="dot tone-${getTone(name)}"></span>${name} ${renderCount(counts[name] ?? 0)}`]);
  return renderSegments({
    label: "Status",
    options: [["", html`All ${renderCount(sum(Object.values(counts)))}`], ...options],
    selected: selectedStatuses,
    onSelect: (status) => setFilters({ status }),
  });
}

const renderWorkloadFilter = () => html`
  <button type="button" class="button active-filter" title="Remove this filter"
    @click=${() => setFilters({ workload: null })}>
    <span>Workload: <bdi>${route.workload}</bdi></span>${renderIcon("close")}
  </button>`;

// Render all filters. `data` is the latest page of pods, or null.
export function renderFilters(snapshot, data) {
  const clusters = snapshot.clusters.map(({ name }) => name);
  return html`
    <div class="filters">
      ${renderSearchField({
        label: "Filter pods",
        placeholder: "Filter by name, user, node or GPU model",
        value: route.search,
        onInput: (search) => setFilters({ search }, { replace: true }),
      })}
      ${renderFilterMenu("namespace", "Namespace", data?.namespaces ?? [])}
      ${renderFilterMenu("source", "Source cluster", clusters)}
      ${renderFilterMenu("cluster", "Cluster", clusters, { node: null })}
      ${renderNodeMenu(snapshot)}
      ${route.workload ? renderWorkloadFilter() : nothing}
      ${hasFilters()
        ? html`<button type="button" class="button quiet" @click=${clearFilters}>Clear</button>`
        : nothing}
    </div>
    <div class="filters">
      ${renderStatusButtons(data?.statuses ?? {})}
      <label class="view-options">
        <input type="checkbox" .checked=${route.group !== "none"}
          @change=${({ target }) => setFilters({ group: target.checked ? null : "none" })}>
        Group by workload
      </label>
    </div>`;
}
