// Paging of tables. A parameter of the link holds the page number, which starts at 1.
import { html, nothing } from "../lit-html.js";
import { navigate, route } from "../core/router.js";
import { formatNumber } from "../format/amounts.js";
import { renderIcon } from "./icons.js";

function getPage(parameter) {
  return /^[1-9]\d{0,8}$/.test(route[parameter]) ? Number(route[parameter]) : 1;
}

// Return the index of the first row on the selected page.
export const getPageOffset = (pageSize, parameter = "page") => (getPage(parameter) - 1) * pageSize;

// Render the position within `count` rows, and the buttons that change the page.
export function renderPager({ count, pageSize, parameter = "page" }) {
  const page = getPage(parameter);
  const lastPage = Math.max(1, Math.ceil(count / pageSize));
  if (page === 1 && lastPage === 1) return nothing;

  const renderButton = (label, icon, target) => {
    const isDisabled = target < 1 || target > lastPage;
    const turnPage = () => isDisabled || navigate({ [parameter]: target === 1 ? null : target });
    return html`<button type="button" class="button icon-only" aria-label=${label}
      aria-disabled=${isDisabled} @click=${turnPage}>${renderIcon(icon)}</button>`;
  };
  const [first, last] = [(page - 1) * pageSize + 1, Math.min(count, page * pageSize)];
  const position = page > lastPage
    ? `Page ${formatNumber(page)} is past the end of the list`
    : `${formatNumber(first)}–${formatNumber(last)} of ${formatNumber(count)}`;
  return html`<div class="pager">
    <span class="muted">${position}</span>
    ${renderButton("Previous page", "chevron-left", Math.min(page - 1, lastPage))}
    ${renderButton("Next page", "chevron-right", page + 1)}
  </div>`;
}
