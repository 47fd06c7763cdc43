// The frame around every view: navigation, header, pod details and timeline.
import { html, nothing, render } from "../lit-html.js";
import { renderIcon } from "../components/icons.js";
import { renderEmpty, renderLoading, renderPageHeader } from "../components/page.js";
import { fitTables } from "../components/table.js";
import { live } from "../core/live.js";
import { getSelectedPod, linkToView, navigate, route } from "../core/router.js";
import { getSnapshot, getTimeError } from "../core/selected-time.js";
import { renderTimeline } from "../timeline/timeline.js";
import { renderPodDetails } from "../views/pod-details.js";
import { focusMainHeading, preserveFocus } from "./focus.js";
import { renderBanner, renderHeader } from "./header.js";
import { renderHelp } from "./help.js";
import { renderNavigation } from "./navigation.js";
import { updateTooltip } from "./tooltip.js";
import { VIEWS } from "./views.js";

const closePodDetails = () => navigate({ pod: null });

function renderView(view, snapshot) {
  if (!view) {
    const hint = html`Check the link, or go to the <a href=${linkToView("overview")}>Overview</a>.`;
    return html`${renderPageHeader({ title: "Page not found" })}
      ${renderEmpty("The web UI has no such view", hint)}`;
  }
  if (snapshot) return view.render(snapshot);
  if (!getTimeError()) {
    return live.isConnected ? renderLoading("Reading the event log…") : nothing;
  }
  const hint = html`Select another time on the timeline, or
    <a href=${linkToView(view.name, { at: null })}>go to the latest state</a>.`;
  return html`${renderPageHeader({ title: view.title })}
    ${renderEmpty("No data for this time", hint)}`;
}

const renderDrawer = (pod) => html`
  <aside class="drawer" aria-label="Pod details" tabindex="-1">
    <button type="button" class="button quiet icon-only drawer-close" aria-label="Close"
      @click=${closePodDetails}>${renderIcon("close")}</button>
    ${renderPodDetails(pod)}
  </aside>`;

function updateTitle(view, pod) {
  const subject = route.view === "clusters" ? [route.node, route.cluster] : [];
  const parts = [pod?.name, ...subject, view?.title ?? "Page not found", "mcs"];
  document.title = parts.filter(Boolean).join(" · ");
}

// The drawer and the scroll padding depend on the heights of the sticky header and timeline.
const barObserver = new ResizeObserver((entries) => {
  for (const { target } of entries) {
    const property = target.matches("header") ? "--header-height" : "--timeline-height";
    document.documentElement.style.setProperty(property, `${target.offsetHeight}px`);
  }
});

export function drawApp() {
  const view = VIEWS.find(({ name }) => name === route.view);
  const snapshot = getSnapshot();
  const pod = getSelectedPod();
  const page = html`
    <button type="button" class="button skip-link" @click=${focusMainHeading}>
      Skip to content
    </button>
    ${renderNavigation(snapshot)}
    <div class="workspace">
      <header class="top-bar">${renderHeader(snapshot)}${renderBanner()}</header>
      <main class="stack">${renderView(view, snapshot)}</main>
      ${pod && live.snapshot ? renderDrawer(pod) : nothing}
      <footer class="timeline-bar">${live.snapshot ? renderTimeline() : nothing}</footer>
    </div>
    ${renderHelp()}`;
  preserveFocus(() => render(page, document.body));
  updateTitle(view, pod);
  fitTables();
  updateTooltip();
  // Observing the same element again has no effect.
  document.querySelectorAll(".top-bar, .timeline-bar").forEach((bar) => barObserver.observe(bar));
}

addEventListener("keydown", (event) => {
  const isHandled = event.defaultPrevented || document.querySelector("dialog[open]");
  if (event.key === "Escape" && route.pod && !isHandled) closePodDetails();
});
