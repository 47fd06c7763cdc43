// The entry point and layout of the web UI. All text from the log is rendered by lit-html, which
// never interprets it as markup.
import { html, nothing, render } from "./lit-html.js";
import { renderDryRunForm } from "./ask.js";
import { assignColours, getColour, listColouredClusters } from "./colours.js";
import { renderNotableEvents } from "./happened.js";
import { getView, model, start, toggleFilter } from "./model.js";
import { renderCluster, renderWaitingPods, summarize } from "./parts.js";
import { getSpeed, goToTime, jump, player, togglePlayback } from "./player.js";
import { renderPodDetails } from "./story.js";
import { renderRangeSelector, renderTimeline } from "./timeline.js";
import { renderWhatIfForm } from "./whatif.js";
import { renderUsage } from "./who.js";
import { formatTime } from "./words.js";

// Above the first number of clusters, they are drawn smaller. Above the second, they are drawn as
// tiles.
const [COMPACT_ABOVE, TILES_ABOVE] = [12, 40];
const STALE_NOTE = "showing the last known state";

function getNotice() {
  if (model.refused) return model.refused;
  if (!model.connected) return `mcs ui is not responding (start it again): ${STALE_NOTE}`;
  if (model.now && model.now.missing) return `${model.now.missing}: ${STALE_NOTE}`;
  if (model.now && model.now.read < 1) return `Reading the log: ${Math.floor(model.now.read * 100)} %`;
  return model.error;
}

// Screen readers announce a selected time, but not every update in live mode or during playback.
const renderHeader = (picture) => html`<output aria-live=${model.at === null || player.playing ? "off" : "polite"}>${model.at === null
  ? html`<span class="live">${model.now.live ? "live" : "no events since"}</span> ${formatTime(picture.time_ms)}`
  : html`<span class="then">past</span> ${formatTime(model.at)}${model.lastJump.at === model.at ? html` <strong>${model.lastJump.text}</strong>` : nothing}`}</output><span>${summarize(picture)}</span>
  ${model.clusterFilter || model.namespaceFilter ? html`<button aria-label="Clear the filter" @click=${() => toggleFilter("")}>only <bdi>${model.clusterFilter || model.namespaceFilter}</bdi> ×</button>` : nothing}`;

const renderLegend = (picture) => html`<span class="key">${model.clusterFilter
  ? html`<span><b .style=${`background:${getColour(model.clusterFilter)}`}></b>in ${model.clusterFilter}</span>`
  : html`<span><b class="waits"></b>waiting</span>
    ${listColouredClusters().map((name) => html`<span><b .style=${`background:${getColour(name)}`}></b>in ${name}</span> `)}
    ${picture.clusters.some((each) => !listColouredClusters().includes(each.name))
      ? html`<span><b .style=${`background:${getColour("")}`}></b>in other clusters</span>` : nothing}`}</span>`;

const renderControls = (picture) => html`<nav aria-label="Time">
  <button @click=${() => jump(false)}>‹ previous</button>
  <button @click=${togglePlayback}>${player.playing ? "pause" : "play"}</button>
  <button @click=${() => jump(true)}>next ›</button>
  <button aria-disabled=${model.at === null} @click=${() => goToTime(null)}>now</button>
  <label>speed <input type="number" min="0.1" step="any" .value=${String(getSpeed())} @change=${(event) => {
    player.speed = Math.max(0, event.target.valueAsNumber || 0);
    model.draw();
  }}>×</label>
  ${renderRangeSelector()}
  ${renderLegend(picture)}</nav>`;

function draw() {
  const picture = getView();
  if (picture) assignColours(picture.clusters, model.now.read);
  const largest = picture ? Math.max(...picture.clusters.map((each) => each.whole), 1) : 1;
  const { key } = document.activeElement.dataset;
  render(html`
    <header><h1>mcs</h1>${picture ? renderHeader(picture) : nothing}<p role="status" class=${model.connected && !model.now?.missing && model.now?.read < 1 ? "reading" : ""}>${getNotice()}</p></header>
    ${picture ? html`<main>
      <div><section class=${picture.clusters.length > COMPACT_ABOVE ? "clusters many" : "clusters"} aria-label="Clusters">${picture.clusters.length
        ? picture.clusters.map((each, index) => renderCluster(each, index, largest, picture.clusters.length > TILES_ABOVE)) : html`<p>No cluster has joined yet.</p>`}</section>
        <div class="facts">${renderNotableEvents()}${renderUsage(picture)}</div>${model.now.reader
          ? html`<small>Read with the credentials of <bdi>${model.now.reader}</bdi></small>` : nothing}</div>
      <div>${renderPodDetails()}${renderWaitingPods(picture)}
        <section class="questions" aria-label="Simulations">${renderDryRunForm(picture)}${renderWhatIfForm(picture)}</section></div>
    </main>
    <footer>${renderControls(picture)}${renderTimeline()}</footer>` : html`<main><p>Reading the log …</p></main>`}`, document.body);
  // Observing the same element again has no effect.
  if (picture) footerObserver.observe(document.querySelector("footer"));
  // Rendering may reorder the rows, so move the focus back to the same pod.
  if (key && document.activeElement.dataset.key !== key) focusOn(key);
}

function focusOn(key) {
  const element = document.querySelector(`[data-key="${CSS.escape(key)}"]`);
  if (element) element.focus();
}

// Keep the sticky footer from covering the focused element.
const footerObserver = new ResizeObserver(([{ target }]) => {
  document.documentElement.style.scrollPaddingBottom = `${target.offsetHeight + 8}px`;
});

start(draw);
