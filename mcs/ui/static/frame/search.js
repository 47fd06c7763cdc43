// The search in the header, which suggests pods, nodes and clusters while the user types.
import { html, nothing } from "../lit-html.js";
import { renderIcon } from "../components/icons.js";
import { renderPodStatus, renderStatus } from "../components/status.js";
import { createLookup } from "../core/api.js";
import { afterRedraw, redraw } from "../core/redraw.js";
import {
  followLink, getPodKey, linkToCluster, linkToNode, linkToPods, linkToView,
} from "../core/router.js";
import { getRevision, getTimeParameters } from "../core/selected-time.js";
import { formatCount } from "../format/amounts.js";
import { isShortcut } from "./help.js";

const MAX_CLUSTERS = 3;
const MAX_NODES = 4;
const MAX_PODS = 6;

const lookUpPods = createLookup("pods");
const lookUpNodes = createLookup("nodes");
const search = {
  text: "",
  isOpen: false,
  // The index of the suggestion that the user has selected with the arrow keys, or -1.
  activeIndex: -1,
  // Whether the user has pressed Enter, and is waiting for the suggestions to load.
  isSubmitted: false,
};

const getInput = () => document.querySelector(".global-search input");

function update(changes) {
  Object.assign(search, changes);
  redraw();
}

function open(href) {
  update({ text: "", isOpen: false, activeIndex: -1, isSubmitted: false });
  getInput().blur();
  followLink(href);
}

// Describe the free accelerators of a cluster or node, such as "5 of 8 Tesla-T4 free".
const describeModels = ({ accelerators }) => accelerators.map(
  ({ model, available, allocatable }) => `${available} of ${allocatable} ${model} free`,
);

const suggestCluster = ({ name, row }) => ({
  kind: "Cluster",
  name,
  badge: renderStatus(row.status),
  detail: describeModels(row).join(" · "),
  href: linkToCluster(name),
});

const suggestNode = (node) => ({
  kind: "Node",
  name: node.name,
  badge: renderStatus(node.status),
  detail: [node.cluster, ...describeModels(node)].join(" · "),
  href: linkToNode(node.cluster, node.name),
});

const findModel = ({ accelerators }, text) => accelerators.find(
  ({ model, resource }) => model !== resource && model.toLowerCase().includes(text.toLowerCase()),
);

const suggestPod = (pod) => ({
  kind: "Pod",
  name: pod.name,
  badge: renderPodStatus(pod),
  detail: [pod.namespace, pod.cluster, pod.node].filter(Boolean).join(" · "),
  href: linkToPods({ search: pod.name, pod: getPodKey(pod) }),
});

function findSuggestions(text, snapshot) {
  const parameters = { search: text, ...getTimeParameters() };
  const pods = lookUpPods({ ...parameters, limit: MAX_PODS }, getRevision());
  // Someone who searches for a model wants the nodes on which that model is free.
  const resource = findModel(snapshot, text)?.resource;
  const sort = resource && `-${resource}`;
  const nodes = lookUpNodes({ ...parameters, sort, limit: MAX_NODES }, getRevision());
  const clusters = snapshot.clusters
    .filter(({ name, row }) => name.includes(text.toLowerCase()) || findModel(row, text));
  const suggestions = [
    ...clusters.slice(0, MAX_CLUSTERS).map(suggestCluster),
    ...(nodes.data?.nodes ?? []).map(suggestNode),
    ...(pods.data?.pods ?? []).map(suggestPod),
  ];
  if (pods.data?.total > MAX_PODS) {
    const name = `Show all ${formatCount(pods.data.total, "pod")}`;
    suggestions.push({ kind: "", name, href: linkToPods({ search: text }) });
  }
  const isCurrent = pods.isCurrent && nodes.isCurrent;
  return { suggestions, isCurrent, error: pods.error || nodes.error };
}

// Return the link that Enter opens if no suggestion is selected. A name that identifies one object
// leads to that object, a GPU model to the clusters that have it, and any other text to the list of
// matching pods.
function chooseDestination(text, suggestions, snapshot) {
  const exactMatches = suggestions.filter(({ name }) => name === text);
  const candidates = exactMatches.length ? exactMatches : suggestions;
  if (candidates.length === 1) return candidates[0].href;
  return linkToView(findModel(snapshot, text) ? "clusters" : "pods", { search: text });
}

function handleKey(event, suggestions) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) {
    // The positions are the suggestions and the field itself, whose index is -1.
    const positions = suggestions.length + 1;
    const activeIndex = ((search.activeIndex + 1 + step + positions) % positions) - 1;
    update({ isOpen: true, activeIndex });
  } else if (event.key === "Enter" && suggestions[search.activeIndex]) {
    open(suggestions[search.activeIndex].href);
  } else if (event.key === "Enter" && search.text.trim()) {
    update({ isOpen: true, isSubmitted: true });
  } else if (event.key === "Escape" && search.text) {
    update({ text: "", activeIndex: -1, isSubmitted: false });
  } else {
    return;
  }
  event.preventDefault();
}

const renderSuggestion = ({ kind, name, badge, detail, href }, index) => html`
  <li role="option" id="suggestion-${index}" aria-selected=${index === search.activeIndex}
    @click=${() => open(href)}>
    <span class="suggestion-kind">${kind}</span>
    <span class="suggestion-name">
      <bdi>${name}</bdi>${detail ? html`<bdi class="muted small">${detail}</bdi>` : nothing}
    </span>
    ${badge ?? nothing}
  </li>`;

function renderSuggestions({ suggestions, isCurrent, error }) {
  const message = isCurrent ? error || "No pod, node or cluster matches at this time." : "Loading…";
  // Pressing the mouse would move the focus out of the field, which closes the list too early.
  return html`<div class="suggestions" @mousedown=${(event) => event.preventDefault()}>
    <ul id="suggestions" role="listbox" aria-label="Suggestions" aria-busy=${!isCurrent}>
      ${suggestions.map(renderSuggestion)}
    </ul>
    ${suggestions.length ? nothing : html`<p class="muted">${message}</p>`}
  </div>`;
}

export function renderSearch(snapshot) {
  const text = search.text.trim();
  const result = search.isOpen && text && snapshot ? findSuggestions(text, snapshot) : null;
  if (search.isSubmitted && result?.isCurrent) {
    search.isSubmitted = false;
    afterRedraw(() => open(chooseDestination(text, result.suggestions, snapshot)));
  }
  const handleInput = ({ target }) => {
    update({ text: target.value, isOpen: true, activeIndex: -1, isSubmitted: false });
  };
  return html`<div class="global-search search-field" role="search">
    ${renderIcon("search")}
    <input role="combobox" aria-label="Search pods, nodes and clusters" aria-autocomplete="list"
      placeholder="Search pods, nodes and clusters" autocomplete="off" spellcheck="false"
      maxlength="300" aria-controls="suggestions" aria-expanded=${Boolean(result)}
      aria-activedescendant=${search.activeIndex < 0 ? nothing : `suggestion-${search.activeIndex}`}
      .value=${search.text} @input=${handleInput}
      @keydown=${(event) => handleKey(event, result?.suggestions ?? [])}
      @focus=${() => update({ isOpen: true })}
      @blur=${() => update({ isOpen: false, activeIndex: -1, isSubmitted: false })}>
    <kbd aria-hidden="true">/</kbd>
    ${result ? renderSuggestions(result) : nothing}
  </div>`;
}

addEventListener("keydown", (event) => {
  if (!isShortcut(event, "/")) return;
  event.preventDefault();
  getInput().select();
  getInput().focus();
});
