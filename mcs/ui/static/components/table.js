// A sortable table that never cuts off its content.
//
// A column is an object with these fields:
//   label            The heading.
//   render(row)      The content of a cell.
//   sortKey          The name by which the column is sorted, if it is sortable.
//   descendingFirst  Whether the first click sorts in descending order. Numeric columns do.
//   isReversed       Whether the shown values grow as the sort key shrinks, as an age does.
//   value(row)       The value to compare, for tables that `sortRows` sorts in the browser.
//   numeric          Whether the cells are aligned to the right.
//   prose            Whether the cells contain sentences, which may always wrap.
//
// A sort order is a sort key, with a leading "-" for descending order.
import { html, nothing } from "../lit-html.js";
import { renderIcon } from "./icons.js";

// The layouts from the widest to the narrowest: one line for each row, smaller text, wrapped names,
// and one card for each row. A table gets the first layout that fits.
const LAYOUTS = ["wide", "compact", "wrapped", "stacked"];
const collator = new Intl.Collator("en", { numeric: true });
// The width and the text with which each table was last measured.
const measurements = new WeakMap();

// The content of a cell without a value. The stacked layout hides such cells.
export const NO_VALUE = html`<span class="muted no-value">–</span>`;

const getCellClass = (column) => (column.numeric && "numeric") || (column.prose && "prose") || "";

function renderHeading(column, sort, onSort) {
  const { label, sortKey } = column;
  if (!sortKey || !onSort) {
    return html`<th role="columnheader" scope="col" class=${getCellClass(column)}>${label}</th>`;
  }
  const orders = [sortKey, `-${sortKey}`];
  const [ascending, descending] = column.isReversed ? orders.reverse() : orders;
  const direction = (sort === ascending && "ascending") || (sort === descending && "descending");
  const firstOrder = (column.descendingFirst ?? column.numeric) ? descending : ascending;
  const reversedOrder = sort === ascending ? descending : ascending;
  return html`<th role="columnheader" scope="col" class="sortable ${getCellClass(column)}"
    aria-sort=${direction || nothing}>
    <button type="button" @click=${() => onSort(direction ? reversedOrder : firstOrder)}>${label}${
      direction ? renderIcon(sort === ascending ? "arrow-up" : "arrow-down") : nothing}</button>
  </th>`;
}

// The explicit roles keep the table's semantics when the stacked layout changes its display type.
const renderRow = (columns, row, className) => html`<tr role="row" class=${className || nothing}>
  ${columns.map((column) => html`<td role="cell" class=${getCellClass(column)}
    data-label=${column.label}>${column.render(row)}</td>`)}
</tr>`;

// Render a table. `rowClass` returns the class of a row, and `footer` is a row with totals.
export function renderTable({ label, columns, rows, sort, onSort, rowClass, footer }) {
  return html`<div class="table-frame">
    <table role="table" aria-label=${label}>
      <thead role="rowgroup">
        <tr role="row">${columns.map((column) => renderHeading(column, sort, onSort))}</tr>
      </thead>
      <tbody role="rowgroup">${rows.map((row) => renderRow(columns, row, rowClass?.(row)))}</tbody>
      ${footer ? html`<tfoot role="rowgroup">${renderRow(columns, footer)}</tfoot>` : nothing}
    </table>
  </div>`;
}

// Return the rows in the order `sort`, or unchanged if no column has that sort key.
export function sortRows(rows, columns, sort) {
  const sign = sort?.startsWith("-") ? -1 : 1;
  const sortKey = sort?.replace(/^-/, "");
  const getValue = columns.find((column) => sortKey && column.sortKey === sortKey)?.value;
  if (!getValue) return rows;
  const compare = (first, second) => (
    typeof first === "string" ? collator.compare(first, second) : first - second
  );
  return [...rows].sort((first, second) => sign * compare(getValue(first), getValue(second)));
}

function fitTable(frame) {
  const measurement = `${frame.clientWidth} ${frame.textContent}`;
  if (measurements.get(frame) === measurement) return;
  measurements.set(frame, measurement);
  // Trying a wider layout shortens the page for a moment, which would change the scroll position.
  frame.style.minHeight = `${frame.offsetHeight}px`;
  for (const layout of LAYOUTS) {
    frame.dataset.layout = layout;
    if (frame.firstElementChild.offsetWidth <= frame.clientWidth) break;
  }
  frame.style.minHeight = "";
}

// Choose the layout of every table. Call this function after each render.
export function fitTables() {
  document.querySelectorAll(".table-frame").forEach(fitTable);
}

addEventListener("resize", fitTables);
// A table inside a closed <details> element has no width until the element is opened.
addEventListener("toggle", fitTables, { capture: true });
