// Meters, which show how much of a resource is in use.
import { html } from "../lit-html.js";
import { formatShareParts } from "../format/amounts.js";

// Render a bar that is filled to `fraction`. The bar is decorative, so put the number next to it.
export function renderMeter(fraction) {
  const percent = Math.max(0, Math.min(1, fraction || 0)) * 100;
  return html`<span class="meter" aria-hidden="true"><span
    class="meter-used" .style=${`width:${percent}%`}></span></span>`;
}

// Return the amounts of one resource in a cluster or node.
export function getCapacity(name, row) {
  const [allocatable, used, free] = [row.allocatable, row.used, row.free]
    .map((amounts) => amounts[name] ?? 0);
  return { allocatable, used, free };
}

// Render a bar with the used, the unavailable and the free part of a capacity. Capacity is
// unavailable if its node is cordoned or not ready, or if its cluster accepts no pods.
export function renderCapacityMeter({ allocatable, used, free }) {
  const toWidth = (amount) => `width:${allocatable ? Math.min(1, amount / allocatable) * 100 : 0}%`;
  const unavailable = Math.max(0, allocatable - used - free);
  return html`<span class="meter" aria-hidden="true">
    <span class="meter-used" .style=${toWidth(used)}></span>
    <span class="meter-unavailable" .style=${toWidth(unavailable)}></span>
  </span>`;
}

// Render the free amount of a resource in a cluster or node, above its meter.
export function renderCapacity(name, row, label = "") {
  const capacity = getCapacity(name, row);
  const [free, total] = formatShareParts(name, capacity.free, capacity.allocatable);
  return html`<span class="capacity">
    <span><strong>${free}</strong> <span class="muted">of ${total} ${label}</span></span>
    ${renderCapacityMeter(capacity)}
  </span>`;
}
