// The nodes of a cluster: each a cell that fills up in the colour of the clusters whose pods run there.
// One cell at a time tells its numbers: by mouse, by touch, and by the arrow keys.
import { html, nothing } from "./lit-html.js";
import { colour } from "./colours.js";
import { cores, sum } from "./words.js";

const NAMED = 8; // a cluster with more nodes shows no names
const tip = document.createElement("p");
tip.className = "tip";
tip.hidden = true;
tip.ariaHidden = "true"; // the cell itself tells it to screen readers
document.body.append(tip);

const known = new WeakMap(); // what cells tell: a redraw of thousands takes half as long

function words(each) {
  if (!known.has(each)) known.set(each, worded(each));
  return known.get(each);
}

function worded(each) {
  const name = each.nodes === 1 ? each.node : `${each.nodes} nodes from ${each.node} on`;
  const used = Object.entries(each.used).map(([source, milli]) => `, pods of ${source} ${cores(milli)}`).join("");
  return `${name}: ${cores(each.free)} of ${cores(each.whole)} cores free${used}, other pods ${cores(each.others)}`;
}

function fill(each, way = "top") {
  let filled = 0;
  const stops = [...Object.entries(each.used).map(([source, milli]) => [colour(source), milli]), ["var(--others)", each.others]]
    .map(([tone, milli]) => {
      const start = filled;
      filled += each.whole ? (milli / each.whole) * 100 : 0;
      return `${tone} ${start}% ${filled}%`;
    });
  return `background-image:linear-gradient(to ${way},${stops.join(",")},transparent ${filled}%)`;
}

// The whole cluster as one cell, where there is no room for its nodes.
export function together(each) {
  const used = {};
  for (const one of each.cells) for (const [source, milli] of Object.entries(one.used)) used[source] = (used[source] || 0) + milli;
  return html`<div class="together" .style=${fill({ used, others: sum(each.cells.map((one) => one.others)), whole: each.whole }, "right")}></div>`;
}

// The names without what all of them begin with, up to a word's end.
function short(names) {
  let common = names[0];
  for (const each of names) while (!each.startsWith(common)) common = common.slice(0, -1);
  const end = names.length > 1 ? common.search(/[^-.]*$/) : 0;
  return names.map((each) => each.slice(end));
}

function tell(list, cell) {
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

const current = (list) => list.querySelector(`#${CSS.escape(list.getAttribute("aria-activedescendant") || "none")}`) || list.firstElementChild;

function press(event) {
  const list = event.currentTarget;
  const cells = [...list.children];
  const at = cells.indexOf(current(list));
  const row = cells.findIndex((each) => each.offsetTop > cells[0].offsetTop);
  const wide = row < 0 ? cells.length : row;
  const to = { ArrowLeft: at - 1, ArrowRight: at + 1, ArrowUp: at - wide, ArrowDown: at + wide, Home: 0, End: cells.length - 1 }[event.key];
  if (event.key === "Escape") tell(list, null);
  if (to === undefined) return;
  event.preventDefault();
  if (cells[to]) tell(list, cells[to]);
}

const point = (event) => tell(event.currentTarget, event.target.closest("[role=option]"));

export function nodes(each, place) {
  if (!each.cells.length) return nothing;
  const named = each.cells.length <= NAMED && each.nodes <= NAMED;
  const names = named ? short(each.cells.map((one) => one.node)) : [];
  return html`<div class=${named ? "cells named" : "cells"} role="listbox" tabindex="0" aria-orientation="horizontal" aria-label=${`Nodes of ${each.name}`}
    @keydown=${press} @focus=${(event) => tell(event.currentTarget, current(event.currentTarget))} @blur=${(event) => tell(event.currentTarget, null)}
    @pointerover=${point} @pointerleave=${(event) => tell(event.currentTarget, null)}
    >${each.cells.map((one, number) => html`<i role="option" id=${`node-${place}-${number}`} aria-label=${words(one)} .style=${fill(one)}
      >${named ? html`<span>${names[number]}</span>` : nothing}</i>`)}</div>`;
}

// Someone scrolls: the cell moves away from what is told of it.
addEventListener("scroll", () => { tip.hidden = true; }, { passive: true });
