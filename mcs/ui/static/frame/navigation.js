// The main navigation, which is a sidebar on wide screens and a row of tabs on phones.
import { html, nothing } from "../lit-html.js";
import { renderIcon } from "../components/icons.js";
import { linkToView, route } from "../core/router.js";
import { formatNumber } from "../format/amounts.js";
import { getVersion } from "./help.js";
import { VIEWS } from "./views.js";

const LOGO = html`<svg class="logo" viewBox="0 0 24 24" aria-hidden="true">
  <rect x="7" y="1" width="10" height="10" rx="3"></rect>
  <rect x="1" y="13" width="10" height="10" rx="3" opacity=".6"></rect>
  <rect x="13" y="13" width="10" height="10" rx="3" opacity=".6"></rect>
</svg>`;

// Render the number of pending pods or lost clusters. The Overview states the same numbers, so
// screen readers skip them here.
function renderAlertCount(view, snapshot) {
  const alerts = {
    pods: ["pending", "pending", snapshot.statuses.Pending],
    clusters: ["bad", "lost", snapshot.clusters.filter(({ row }) => row.status === "Lost").length],
  };
  const [tone, status, count] = alerts[view.name] ?? [];
  if (!count) return nothing;
  return html`<span class="navigation-count tone-${tone}" aria-hidden="true"
    title="${formatNumber(count)} ${status}">${formatNumber(count)}</span>`;
}

const renderLink = (view, snapshot) => html`
  <a href=${linkToView(view.name)} aria-current=${view.name === route.view ? "page" : nothing}>
    ${renderIcon(view.name)}<span>${view.title}</span>
    ${snapshot ? renderAlertCount(view, snapshot) : nothing}
  </a>`;

export const renderNavigation = (snapshot) => html`
  <nav class="navigation" aria-label="Main">
    <div class="brand">${LOGO}<span>mcs</span></div>
    ${VIEWS.map((view) => renderLink(view, snapshot))}
    <p class="version">${getVersion() ? `Version ${getVersion()}` : nothing}</p>
  </nav>`;
