// The nodes of a cluster as tiles of equal size. Each tile is filled with the free share of one
// resource, and links to its node. The map is one stop for the Tab key, and the arrow keys move
// between its tiles.
import { html, nothing } from "../lit-html.js";
import { linkToCluster, linkToNode } from "../core/router.js";
import { formatAmount, formatCount, formatShare, getResourceLabel } from "../format/amounts.js";
import { renderReserved } from "./meter.js";

// The largest numbers of tiles that still fit in the large and in the medium size.
const MAX_LARGE_TILES = 48;
const MAX_MEDIUM_TILES = 300;
// A tile shows each accelerator of its node separately if the node has at most this many.
const MAX_UNITS = 8;
// About this many characters fit into a large tile.
const MAX_CAPTION_LENGTH = 18;

// Return the cells of a cluster that have a resource. A cell is one node, or several nodes with
// consecutive names if the federation has thousands of nodes.
export function listCells(cluster, resource, model) {
  return cluster.cells.filter((cell) => (
    cell.resources[resource]?.[0] && (!model || cell.models[resource] === model)
  ));
}

export function getCellCapacity(cell, resource) {
  const [allocatable, used, idle] = cell.resources[resource];
  const reserved = cell.idle_reserved[resource] ?? 0;
  return { allocatable, used, free: idle - reserved, reserved };
}

// The server uses the name of the resource for a model that it does not know.
const getModel = ({ models }, resource) => (models[resource] === resource ? "" : models[resource]);

function describeCell(cell, resource) {
  const { allocatable, free, reserved } = getCellCapacity(cell, resource);
  const name = cell.nodes === 1 ? cell.node : `${cell.nodes} nodes, starting at ${cell.node}`;
  const label = getModel(cell, resource) || getResourceLabel(resource);
  return [
    `${name}: ${formatShare(resource, free, allocatable)} ${label} free`,
    reserved && `${formatAmount(resource, reserved)} reserved`,
    `${formatCount(cell.pods, "pod")} placed by mcs`,
  ].filter(Boolean).join(", ");
}

// Return captions for the tiles. If the names are too long, they lose their common domain, and an
// ellipsis replaces their common prefix. A caption that is still too long wraps.
function shortenNames(fullNames) {
  const fit = (texts) => texts.every((text) => text.length <= MAX_CAPTION_LENGTH);
  if (fullNames.length === 1 || fit(fullNames)) return fullNames;
  const hosts = fullNames.map((name) => name.split(".")[0]);
  const names = new Set(hosts).size === hosts.length ? hosts : fullNames;
  let prefix = names[0];
  for (const name of names) {
    while (!name.startsWith(prefix)) prefix = prefix.slice(0, -1);
  }
  const start = prefix.search(/[-.][^-.]*$/);
  return start < 0 || fit(names) ? names : names.map((name) => `…${name.slice(start)}`);
}

function moveFocus(event) {
  const tiles = [...event.currentTarget.children];
  const index = tiles.indexOf(event.target);
  const columns = tiles.filter((tile) => tile.offsetTop === tiles[0].offsetTop).length;
  const target = {
    ArrowLeft: index - 1,
    ArrowRight: index + 1,
    ArrowUp: index - columns,
    ArrowDown: index + columns,
    Home: 0,
    End: tiles.length - 1,
  }[event.key];
  if (target === undefined || event.altKey || event.metaKey) return;
  event.preventDefault();
  tiles[target]?.focus();
}

// Make the focused tile the only stop for the Tab key, so that Shift+Tab leaves the map too.
function moveTabStop({ currentTarget: map, target, relatedTarget, type }) {
  if (type === "focusout" && map.contains(relatedTarget)) return;
  map.firstElementChild.tabIndex = type === "focusin" && target !== map.firstElementChild ? -1 : 0;
}

function renderTile(cluster, cell, resource, index, caption) {
  const { allocatable, used, free, reserved } = getCellCapacity(cell, resource);
  const toPercent = (amount) => Math.min(100, (amount / allocatable) * 100);
  const style = `--free:${toPercent(free)}%;--idle:${toPercent(free + reserved)}%;`
    + `--unused:${toPercent(allocatable - used)}%;--units:${allocatable}`;
  const className = allocatable <= MAX_UNITS ? "node-tile divided" : "node-tile";
  const href = cell.nodes === 1 ? linkToNode(cluster.name, cell.node) : linkToCluster(cluster.name);
  const description = describeCell(cell, resource);
  return html`<a class=${className} href=${href} tabindex=${index ? -1 : 0} .style=${style}
    aria-label=${description} data-tooltip=${description}>${caption ? html`
      <span class="node-tile-name">${caption}</span>
      <span>${getModel(cell, resource)}</span>
      <span><strong>${formatAmount(resource, free)}</strong> free
        ${renderReserved(resource, reserved)}</span>` : nothing}</a>`;
}

function chooseSize(count) {
  if (count <= MAX_LARGE_TILES) return "large";
  return count <= MAX_MEDIUM_TILES ? "medium" : "tiny";
}

// Render the nodes of a cluster that have `resource`. With `compact`, the tiles have no captions.
export function renderNodeMap(cluster, resource, { compact = false, model } = {}) {
  const cells = listCells(cluster, resource, model);
  if (!cells.length) return nothing;
  const size = compact ? "compact" : chooseSize(cells.length);
  const captions = size === "large" ? shortenNames(cells.map((cell) => cell.node)) : [];
  return html`<div class="node-map ${size}" role="group" aria-label="Nodes of ${cluster.name}"
    @keydown=${moveFocus} @focusin=${moveTabStop} @focusout=${moveTabStop}>
    ${cells.map((cell, index) => renderTile(cluster, cell, resource, index, captions[index]))}
  </div>`;
}

export const CAPACITY_LEGEND = html`<ul class="legend" aria-hidden="true">
  <li><span class="swatch free"></span>Free</li>
  <li><span class="swatch reserved"></span>Reserved</li>
  <li><span class="swatch"></span>Used</li>
  <li><span class="swatch unavailable"></span>Unavailable</li>
</ul>`;
