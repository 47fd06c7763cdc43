// The router. The fragment of the URL holds everything that the user has selected, so that every
// view has a link, and the Back and Forward buttons work.
import { redraw } from "./redraw.js";

// These parameters apply to every view, and are kept when the user opens another view.
const SHARED_PARAMETERS = ["at", "show", "from", "tz", "resource"];
const DEFAULT_VIEW = "overview";
// Browsers reject frequent changes of the URL. Safari allows 100 changes in 30 seconds.
const MIN_REPLACE_INTERVAL_MS = 350;

// The parameters of the current link. Change them with `navigate`.
export const route = { view: DEFAULT_VIEW };

const listeners = [];
let lastReplaceMs = -Infinity;
let replaceTimer = null;

// Call `listener` with the previous parameters whenever the route changes.
export function onRouteChange(listener) {
  listeners.push(listener);
}

// Choose the view for a link that names none. Such links were written before the web UI had views.
function inferView(parameters) {
  if (parameters.held === "over") return "usage";
  if (parameters.namespace) return "pods";
  return parameters.cluster ? "clusters" : DEFAULT_VIEW;
}

function parseLink(fragment) {
  // Bidirectional control characters in a link could reverse the text of the page.
  const entries = [...new URLSearchParams(fragment.slice(1))]
    .map(([name, value]) => [name, value.replace(/[\u202a-\u202e\u2066-\u2069]/g, "\ufffd")]);
  const parameters = Object.fromEntries(entries.filter(([, value]) => value));
  if (parameters.namespace?.includes("/")) {
    [parameters.source, parameters.namespace] = parameters.namespace.split("/");
  }
  return { ...parameters, view: parameters.view || inferView(parameters) };
}

function formatLink({ view, ...rest }) {
  const entries = Object.entries(rest).filter(([, value]) => (value ?? "") !== "");
  if (view !== DEFAULT_VIEW || inferView(rest) !== view) entries.unshift(["view", view]);
  return `#${new URLSearchParams(entries)}`;
}

function applyLink(fragment) {
  const previous = { ...route };
  for (const name of Object.keys(route)) delete route[name];
  Object.assign(route, parseLink(fragment));
  for (const listener of listeners) listener(previous);
  redraw();
}

function cancelReplace() {
  clearTimeout(replaceTimer);
  replaceTimer = null;
}

function replaceUrl() {
  cancelReplace();
  lastReplaceMs = performance.now();
  history.replaceState(null, "", formatLink(route));
}

// Write a delayed change to the URL now, so that the Back button returns to it.
function flushReplace() {
  if (replaceTimer !== null) replaceUrl();
}

// Open a link of the web UI, and add it to the browser's history.
export function followLink(fragment) {
  flushReplace();
  if (fragment !== formatLink(route)) history.pushState(null, "", fragment);
  applyLink(fragment);
}

// Change some parameters of the route. The values null and "" remove a parameter. With `replace`,
// the change adds no entry to the browser's history, which suits typing, dragging and playback.
export function navigate(changes, { replace = false } = {}) {
  if (!replace) {
    followLink(linkTo(changes));
    return;
  }
  applyLink(linkTo(changes));
  const delayMs = lastReplaceMs + MIN_REPLACE_INTERVAL_MS - performance.now();
  if (delayMs <= 0) replaceUrl();
  else replaceTimer ??= setTimeout(replaceUrl, delayMs);
}

// Return the link to the current view with some parameters changed.
export const linkTo = (changes) => formatLink({ ...route, ...changes });

// Return the link to a view, at the selected time.
export function linkToView(view, parameters = {}) {
  const shared = Object.fromEntries(SHARED_PARAMETERS.map((name) => [name, route[name]]));
  return formatLink({ view, ...shared, ...parameters });
}

export const getPodKey = (pod) => [pod.source, pod.namespace, pod.name].join("/");
export const linkToPod = (pod) => linkTo({ pod: getPodKey(pod) });
export const linkToPods = (filters) => linkToView("pods", filters);
export const linkToCluster = (cluster) => linkToView("clusters", { cluster });
export const linkToNode = (cluster, node) => linkToView("clusters", { cluster, node });

// Return the pod whose details are open as {source, namespace, name}, or null.
export function getSelectedPod() {
  const [source, namespace, name] = (route.pod || "").split("/");
  return name ? { source, namespace, name } : null;
}

export function startRouter() {
  addEventListener("click", flushReplace, { capture: true });
  addEventListener("popstate", () => {
    cancelReplace();
    applyLink(location.hash);
  });
  applyLink(location.hash);
}
