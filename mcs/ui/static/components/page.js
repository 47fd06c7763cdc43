// The building blocks of a view: its header, cards, headline figures and placeholders.
import { html, nothing } from "../lit-html.js";
import { renderIcon } from "./icons.js";
import { renderCommands } from "./sentence.js";

const renderBreadcrumbs = (breadcrumbs) => html`
  <nav class="breadcrumbs" aria-label="Breadcrumbs">
    ${breadcrumbs.map(([text, href]) => html`
      <a href=${href}>${text}</a>${renderIcon("chevron-right")}`)}
  </nav>`;

// Render the heading of a view. `breadcrumbs` lists the parent views as [text, href].
export function renderPageHeader({ title, description, breadcrumbs, badge, actions }) {
  return html`<div class="page-header">
    <div>
      ${breadcrumbs ? renderBreadcrumbs(breadcrumbs) : nothing}
      <div class="page-title"><h1 tabindex="-1">${title}</h1>${badge ?? nothing}</div>
      ${description ? html`<p class="muted">${description}</p>` : nothing}
    </div>
    ${actions ? html`<div class="toolbar">${actions}</div>` : nothing}
  </div>`;
}

// Render a titled region. With `flush`, the body has no padding, which suits tables and lists.
export function renderCard({ title, actions, body, flush = false }) {
  return html`<section class="card" aria-label=${title}>
    <div class="card-header">
      <h2>${title}</h2>
      ${actions ? html`<div class="toolbar">${actions}</div>` : nothing}
    </div>
    <div class=${flush ? "card-body flush" : "card-body"}>${body}</div>
  </section>`;
}

// Render a headline figure. Several figures go into an element with the class `stats`.
export function renderStat({ label, value, detail, href, tone }) {
  const content = html`
    <span class="stat-label">
      ${tone ? html`<span class="dot tone-${tone}"></span>` : nothing}${label}
    </span>
    <span class="stat-value">${value}</span>
    ${detail ? html`<span class="stat-detail">${detail}</span>` : nothing}`;
  return href
    ? html`<a class="stat" href=${href}>${content}</a>`
    : html`<div class="stat">${content}</div>`;
}

// Render a list of [term, value] pairs, without those that have no value.
export function renderFacts(facts) {
  const known = facts.filter(([, value]) => value || value === 0);
  return html`<dl class="facts">
    ${known.map(([term, value]) => html`<dt>${term}</dt><dd>${value}</dd>`)}
  </dl>`;
}

export const renderEmpty = (title, hint) => html`<div class="placeholder">
  <strong>${title}</strong>${hint ? html`<p>${hint}</p>` : nothing}
</div>`;

export const renderLoading = (text = "Loading…") => html`
  <div class="placeholder loading"><span class="spinner"></span>${text}</div>`;

export const renderNotice = (tone, text) => html`
  <p class="notice tone-${tone}">${renderIcon("warning")}<span>${text}</span></p>`;

export const renderError = (text) => html`
  <p class="notice tone-bad" role="alert">
    ${renderIcon("warning")}<span>${renderCommands(text)}</span>
  </p>`;
