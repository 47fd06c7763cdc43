// The headline figure of one resource in the federation, in a cluster or on a node.
import { html } from "../lit-html.js";
import { navigate } from "../core/router.js";
import { formatAmount, formatShareParts, getResourceLabel } from "../format/amounts.js";
import { renderCapacityMeter } from "./meter.js";

function describeUse(name, { allocatable, used, free, pending }) {
  const unavailable = allocatable - used - free;
  return [
    `${formatAmount(name, used)} used`,
    unavailable > 0 && `${formatAmount(name, unavailable)} unavailable`,
    pending > 0 && `${formatAmount(name, pending)} pending`,
  ].filter(Boolean).map((text) => html`<span>${text}</span> `);
}

// Render the free amount of a resource. If `selected` names a resource, the figure is a button
// that selects its own resource.
export function renderResourceStat(name, capacity, selected) {
  const [free, total] = formatShareParts(name, capacity.free, capacity.allocatable);
  const content = html`
    <span class="stat-label">${name === "cpu" ? "CPU cores" : getResourceLabel(name)} free</span>
    <span class="stat-value">${free} <small>of ${total}</small></span>
    ${renderCapacityMeter(capacity)}
    <span class="stat-detail parts">${describeUse(name, capacity)}</span>`;
  if (!selected) return html`<div class="stat">${content}</div>`;
  return html`<button type="button" class="stat" aria-pressed=${name === selected}
    @click=${() => navigate({ resource: name })}>${content}</button>`;
}
