// Meters, which show a share or the free part of a capacity.
import { html, nothing } from "../lit-html.js";
import { formatAmount, formatShareParts } from "../format/amounts.js";

// Render a bar that is filled to `fraction`. The bar is decorative, so put the number next to it.
export function renderMeter(fraction) {
  const percent = Math.max(0, Math.min(1, fraction || 0)) * 100;
  return html`<span class="meter" aria-hidden="true"><span
    class="meter-fill" .style=${`width:${percent}%`}></span></span>`;
}

// Return the amounts of one resource in a cluster or node. The server's `free` includes the
// reserved capacity, which the web UI shows separately.
export function getCapacity(name, row) {
  const [allocatable, used, idle, reserved] = [row.allocatable, row.used, row.free, row.idle_reserved]
    .map((amounts) => amounts[name] ?? 0);
  return { allocatable, used, free: idle - reserved, reserved };
}

// Return a capacity for each model of a resource, or only `total` if no model is known. `model` is
// the server's name of the model, and `label` is the name to show.
export function splitByModel(name, { accelerators }, total) {
  const models = accelerators.filter(({ resource }) => resource === name);
  if (models.every(({ model }) => model === name)) return [total];
  return models.map(({ model, allocatable, used, available, idle_reserved: reserved }) => ({
    model,
    label: model === name ? "Unknown model" : model,
    allocatable,
    used,
    free: available,
    reserved,
    // Pending pods are not counted by model.
    pending: models.length === 1 ? total.pending : 0,
  }));
}

export const listCapacities = (name, row) => splitByModel(name, row, getCapacity(name, row));

// Render a bar that is filled with the free, the reserved and the unavailable part of a capacity.
// Capacity is unavailable if its node is cordoned or not ready, or if its cluster accepts no pods.
export function renderCapacityMeter({ allocatable, used, free, reserved }) {
  const toWidth = (amount) => `width:${allocatable ? Math.min(1, amount / allocatable) * 100 : 0}%`;
  const unavailable = Math.max(0, allocatable - used - free - reserved);
  return html`<span class="meter" aria-hidden="true">
    <span class="meter-free" .style=${toWidth(free)}></span>
    <span class="meter-reserved" .style=${toWidth(reserved)}></span>
    <span class="meter-unavailable" .style=${toWidth(unavailable)}></span>
  </span>`;
}

export const renderReserved = (name, amount) => (
  amount > 0 ? html`<span class="reserved">${formatAmount(name, amount)} reserved</span>` : nothing
);

// Render the free amount of a resource in a cluster or node above its meter, once for each model.
export function renderCapacity(name, row, resourceLabel = "") {
  return listCapacities(name, row).map((capacity) => {
    const { label, reserved } = capacity;
    const [free, total] = formatShareParts(name, capacity.free, capacity.allocatable);
    return html`<span class="capacity">
      ${label ? html`<span class="cell-detail">${label}</span>` : nothing}
      <span><strong>${free}</strong>
        <span class="muted">of ${total} ${label ? "" : resourceLabel}</span></span>
      ${renderCapacityMeter(capacity)}${renderReserved(name, reserved)}
    </span>`;
  });
}
