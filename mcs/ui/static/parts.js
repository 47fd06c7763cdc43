// The cluster cards, and the lists of waiting and starting pods.
import { html, nothing } from "./lit-html.js";
import { getColour } from "./colours.js";
import { getForecasts, getPodKey, model, toggleFilter } from "./model.js";
import { renderClusterBar, renderNodes } from "./nodes.js";
import { openPodDetails } from "./story.js";
import { countPlaced, countWaiting, formatAge, formatCores, formatNumber, formatPods, sum } from "./words.js";

// Render a cluster. If `small` is set, only the selected cluster shows its nodes.
export function renderCluster(each, index, largest, small) {
  const isHealthy = each.states.length === 1 && each.states[0] === "ok";
  const width = Math.sqrt(each.whole / largest);
  const tile = small && model.clusterFilter !== each.name;
  return html`<article class=${`cluster ${isHealthy ? "" : "bad"} ${tile ? "tile" : ""}`} .style=${`--width:${width}`}>
    <h2><b .style=${`background:${getColour(each.name)}`}></b><button data-key=${`cluster ${each.name}`} aria-pressed=${model.clusterFilter === each.name}
      @click=${() => toggleFilter(each.name)}>${each.name}</button>
      ${isHealthy ? nothing : html`<em>${each.states.join(", ")}</em>`}</h2>
    <p>${formatCores(each.free)} ${tile ? "cores free" : `of ${formatCores(each.whole)} cores free, ${formatNumber(each.ready)} of ${formatNumber(each.nodes)} nodes ready`}</p>
    ${tile ? renderClusterBar(each) : renderNodes(each, index)}
    <p>${Object.entries(each.pods).map(([source, count]) => html`<span class="from"><b .style=${`background:${getColour(source)}`}></b>${formatPods(count)} from ${source}</span>`)}
      <span class="from"><b class="others"></b>other pods: ${formatCores(sum(each.cells.map((one) => one.others)))} cores</span></p>
  </article>`;
}

const describeAge = (each, now) => {
  const text = formatAge(each.since, now);
  return text && `, ${text} old`;
};

const describeForecast = (each) => {
  const text = model.at === null && getForecasts().pods[each.uid];
  return text ? `, ${text}` : "";
};

const renderPod = (each, now, destination = "") => html`<li><button data-key=${getPodKey(each)} @click=${() => openPodDetails(each)}
  aria-pressed=${Boolean(model.pod && getPodKey(model.pod) === getPodKey(each))}>${each.namespace}/${each.name}</button>
  <small>${each.source}${destination}${describeAge(each, now)}${destination ? "" : describeForecast(each)}</small></li>`;

export const renderOmittedCount = (count) => (count > 0 ? html`<p>and ${formatNumber(count)} more</p>` : nothing);

// Summarize the view in one line.
export function summarize(picture) {
  const [running, waitingCount] = [sum(picture.clusters.map(countPlaced)), countWaiting(picture)];
  const clusters = `${formatNumber(picture.clusters.length)} ${picture.clusters.length === 1 ? "cluster" : "clusters"}`;
  return `${clusters}, ${running ? formatPods(running) : "no elected pods"} placed, ${formatNumber(waitingCount)} waiting`;
}

export const renderWaitingPods = (picture) => {
  const count = countWaiting(picture);
  return html`<section aria-label="Waiting">
    <h2 tabindex="-1">Waiting <span class=${count ? "count waits" : "count"}>${formatNumber(count)}</span></h2>
    ${count ? nothing : html`<p>No pods are waiting.</p>`}
    ${picture.waiting.map((group) => html`<details open><summary>${formatPods(group.count)}: <q>${group.reason}</q></summary>
      <ul>${group.pods.map((each) => renderPod(each, picture.time_ms))}</ul>
      ${renderOmittedCount(group.count - group.pods.length)}</details>`)}
    <h2>Starting <span class="count">${formatNumber(picture.moving_count)}</span></h2>
    <ul>${picture.moving.map((each) => renderPod(each.pod, picture.time_ms, ` → ${each.target}${each.problem ? `: ${each.problem}` : ""}`))}</ul>
    ${renderOmittedCount(picture.moving_count - picture.moving.length)}
  </section>`;
};
