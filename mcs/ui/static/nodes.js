// The nodes of a cluster. Each node is a cell that is filled with the colors of its pods' source
// clusters. A tooltip shows the numbers of the cell that is selected by mouse, touch or arrow keys.
import { html, nothing } from "./lit-html.js";
import { getColour } from "./colours.js";
import { formatCores, sum } from "./words.js";

// Node names are hidden in clusters with more nodes than this.
const MAX_NAMED_NODES = 8;
const tip = document.createElement("p");
tip.className = "tip";
tip.hidden = true;
// Screen readers get the same text from the cell's label.
tip.ariaHidden = "true";
document.body.append(tip);

// Caching the labels halves the time to render thousands of cells.
const labels = new WeakMap();

function getLabel(each) {
  if (!labels.has(each)) labels.set(each, formatLabel(each));
  return labels.get(each);
}

function formatLabel(each) {
  const name = each.nodes === 1 ? each.node : `${each.nodes} nodes starting at ${each.node}`;
  const used = Object.entries(each.used).map(([source, milli]) => `, pods from ${source} ${formatCores(milli)}`).join("");
  return `${name}: ${formatCores(each.free)} of ${formatCores(each.whole)} cores free${used}, other pods ${formatCores(each.others)}`;
}

function buildFillStyle(each, direction = "top") {
  let filled = 0;
  const stops = [...Object.entries(each.used).map(([source, milli]) => [getColour(source), milli]), ["var(--others)", each.others]]
    .map(([tone, milli]) => {
      const start = filled;
      filled += each.whole ? (milli / each.whole) * 100 : 0;
      return `${tone} ${start}% ${filled}%`;
    });
  return `background-image:linear-gradient(to ${direction},${stops.join(",")},transparent ${filled}%)`;
}

// Render a whole cluster as one bar, for when there is no space for its nodes.
export function renderClusterBar(each) {
  const used = {};
  for (const one of each.cells) for (const [source, milli] of Object.entries(one.used)) used[source] = (used[source] || 0) + milli;
  return html`<div class="together" .style=${buildFillStyle({ used, others: sum(each.cells.map((one) => one.others)), whole: each.whole }, "right")}></div>`;
}

// Remove the common prefix from the names, up to its last "-" or ".".
function shortenNames(names) {
  let common = names[0];
  for (const each of names) while (!each.startsWith(common)) common = common.slice(0, -1);
  const end = names.length > 1 ? common.search(/[^-.]*$/) : 0;
  return names.map((each) => each.slice(end));
}

function selectCell(list, cell) {
  for (const each of list.querySelectorAll("[aria-selected]")) each.removeAttribute("aria-selected");
  tip.hidden = !cell;
  if (!cell) return;
  cell.setAttribute("aria-selected", "true");
  list.setAttribute("aria-activedescendant", cell.id);
  tip.textContent = cell.ariaLabel;
  const [place, size] = [cell.getBoundingClientRect(), tip.getBoundingClientRect()];
  const left = Math.min(place.left, document.documentElement.clientWidth - size.width - 8);
  tip.style.cssText = `left:${Math.max(8, left)}px;top:${place.top > size.height + 8 ? place.top - size.height - 6 : place.bottom + 6}px`;
}

const getActiveCell = (list) => list.querySelector(`#${CSS.escape(list.getAttribute("aria-activedescendant") || "none")}`) || list.firstElementChild;

function handleKey(event) {
  const list = event.currentTarget;
  const cells = [...list.children];
  const at = cells.indexOf(getActiveCell(list));
  const row = cells.findIndex((each) => each.offsetTop > cells[0].offsetTop);
  const columns = row < 0 ? cells.length : row;
  const to = { ArrowLeft: at - 1, ArrowRight: at + 1, ArrowUp: at - columns, ArrowDown: at + columns, Home: 0, End: cells.length - 1 }[event.key];
  if (event.key === "Escape") selectCell(list, null);
  if (to === undefined) return;
  event.preventDefault();
  if (cells[to]) selectCell(list, cells[to]);
}

const handlePointer = (event) => selectCell(event.currentTarget, event.target.closest("[role=option]"));

export function renderNodes(each, place) {
  if (!each.cells.length) return nothing;
  const named = each.cells.length <= MAX_NAMED_NODES && each.nodes <= MAX_NAMED_NODES;
  const names = named ? shortenNames(each.cells.map((one) => one.node)) : [];
  return html`<div class=${named ? "cells named" : "cells"} role="listbox" tabindex="0" aria-orientation="horizontal" aria-label=${`Nodes of ${each.name}`}
    @keydown=${handleKey} @focus=${(event) => selectCell(event.currentTarget, getActiveCell(event.currentTarget))} @blur=${(event) => selectCell(event.currentTarget, null)}
    @pointerover=${handlePointer} @pointerleave=${(event) => selectCell(event.currentTarget, null)}
    >${each.cells.map((one, number) => html`<i role="option" id=${`node-${place}-${number}`} aria-label=${getLabel(one)} .style=${buildFillStyle(one)}
      >${named ? html`<span>${names[number]}</span>` : nothing}</i>`)}</div>`;
}

// Hide the tooltip on scrolling, because it has a fixed position and its cell moves away.
addEventListener("scroll", () => { tip.hidden = true; }, { passive: true });
