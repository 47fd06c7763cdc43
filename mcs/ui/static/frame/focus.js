// Management of the keyboard focus and the scroll position across renders and navigation.
import { afterRedraw } from "../core/redraw.js";
import { onRouteChange, route } from "../core/router.js";

const findByKey = (key) => document.querySelector(`[data-key="${CSS.escape(key)}"]`);

// Run a render, and keep the focus on the element with the same `data-key`. A render reuses the
// elements of a list by position, so the focused element may otherwise show another pod.
export function preserveFocus(renderPage) {
  const key = document.activeElement?.dataset?.key;
  renderPage();
  if (key && document.activeElement?.dataset?.key !== key) {
    findByKey(key)?.focus({ preventScroll: true });
  }
}

export function focusMainHeading() {
  document.querySelector("main h1")?.focus({ preventScroll: true });
}

// Return a value that differs between pages, but not between the filters of one page.
function identifyPage({ view, cluster, node }) {
  return JSON.stringify(view === "clusters" ? [view, cluster, node] : [view]);
}

onRouteChange((previous) => {
  const isNewPage = identifyPage(previous) !== identifyPage(route);
  if (isNewPage) scrollTo(0, 0);
  if (route.pod && route.pod !== previous.pod) {
    afterRedraw(() => document.querySelector(".drawer")?.focus());
  } else if (isNewPage) {
    afterRedraw(focusMainHeading);
  } else if (previous.pod && !route.pod) {
    afterRedraw(() => {
      const link = findByKey(previous.pod);
      if (link) link.focus();
      else focusMainHeading();
    });
  }
});
