// The help dialog, which explains the terms, the colors and the keyboard shortcuts.
import { html } from "../lit-html.js";
import { renderIcon } from "../components/icons.js";
import { renderFacts } from "../components/page.js";
import { renderStatus } from "../components/status.js";
import { createLookup } from "../core/api.js";
import { live } from "../core/live.js";

const STATUSES = [
  ["Pending", "mcs has not found a cluster for the pod yet."],
  ["Starting", "mcs has placed the pod in a cluster, but the pod is not running yet."],
  ["Running", "The pod is running in the cluster that mcs chose."],
  ["Unknown", "The pod or node is in a lost cluster, whose agent has stopped reporting."],
];
const TERMS = [
  ["Source", "The cluster in which a pod was created."],
  ["Cluster", "The cluster in which a pod runs."],
  ["Free", "The capacity that new pods can request. It is based on requests, not on actual load."],
  ["Reserved", "Idle capacity that mcs keeps for a large Pending pod or gang. It is not free."],
  ["Elected pods", "Pods that mcs schedules. Other pods appear only in Usage and on their node."],
];
const SHORTCUTS = [
  ["/", "Search for a pod, node or cluster."],
  ["?", "Open this help."],
  ["Esc", "Close the pod details or this help."],
  ["← →", "Move along the timeline or between nodes, when they have the focus."],
];

const lookUpVersion = createLookup("version");
const getDialog = () => document.querySelector("dialog.help");

export const getVersion = () => (live.snapshot && lookUpVersion().data?.version) || "";

export function openHelp() {
  getDialog().showModal();
}

// Return whether a key press is a shortcut, as opposed to text that the user types into a field.
export function isShortcut(event, key) {
  const isTyping = event.target.matches?.("input:not([type=range]), textarea, select");
  const hasModifier = event.metaKey || (event.ctrlKey && !event.altKey);
  return event.key === key && !isTyping && !hasModifier && !getDialog().open;
}

export const renderHelp = () => html`<dialog class="help" aria-label="Help">
  <div class="card-header">
    <h2>Help</h2>
    <button type="button" class="button quiet icon-only" aria-label="Close the help"
      @click=${() => getDialog().close()}>${renderIcon("close")}</button>
  </div>
  <div class="card-body stack">
    <p>
      The web UI shows the pods that mcs schedules across your clusters, and changes nothing. The
      timeline at the bottom applies to every view. To share a view, copy its address.
    </p>
    <h3>Statuses</h3>
    ${renderFacts(STATUSES.map(([status, meaning]) => [renderStatus(status), meaning]))}
    <h3>Terms</h3>
    ${renderFacts(TERMS)}
    <h3>Keyboard</h3>
    ${renderFacts(SHORTCUTS.map(([key, action]) => [html`<kbd>${key}</kbd>`, action]))}
    <h3>About</h3>
    ${renderFacts([
      ["Version", getVersion()],
      ["Credentials", live.reader],
      ["Command line", html`<code>mcs --help</code>`],
    ])}
  </div>
</dialog>`;

addEventListener("keydown", (event) => {
  if (isShortcut(event, "?")) openHelp();
});
