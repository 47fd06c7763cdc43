// The page of `mcs ui`. Text from the log goes through lit-html, which never takes it for markup.
import { html, nothing, render } from "./lit-html.js";
import { ask } from "./ask.js";
import { colour, coloured, give } from "./colours.js";
import { happened } from "./happened.js";
import { keepTo, model, shown, start } from "./model.js";
import { cluster, summary, waiting } from "./parts.js";
import { go, jump, play, player, speed } from "./player.js";
import { story } from "./story.js";
import { spans, timeline } from "./timeline.js";
import { whatIf } from "./whatif.js";
import { who } from "./who.js";
import { time } from "./words.js";

const [MANY, TILES] = [12, 40]; // more clusters than that are drawn smaller, and smaller still
const KEPT = "the page shows what it knew last";

function notice() {
  if (model.refused) return model.refused;
  if (!model.connected) return `mcs ui does not answer, start it again: ${KEPT}`;
  if (model.now && model.now.missing) return `${model.now.missing}: ${KEPT}`;
  if (model.now && model.now.read < 1) return `Reading the past: ${Math.floor(model.now.read * 100)} %`;
  return model.error;
}

// Screen readers tell a chosen moment, but not each second of the present.
const moment = (picture) => html`<output aria-live=${model.at === null || player.playing ? "off" : "polite"}>${model.at === null
  ? html`<span class="live">${model.now.live ? "live" : "nothing new since"}</span> ${time(picture.time_ms)}`
  : html`<span class="then">then</span> ${time(model.at)}${model.led.at === model.at ? html` <strong>${model.led.text}</strong>` : nothing}`}</output><span>${summary(picture)}</span>
  ${model.only || model.space ? html`<button aria-label="All clusters again" @click=${() => keepTo("")}>only <bdi>${model.only || model.space}</bdi> ×</button>` : nothing}`;

const legend = (picture) => html`<span class="key">${model.only
  ? html`<span><b .style=${`background:${colour(model.only)}`}></b>in ${model.only}</span>`
  : html`<span><b class="waits"></b>waiting</span>
    ${coloured().map((name) => html`<span><b .style=${`background:${colour(name)}`}></b>in ${name}</span> `)}
    ${picture.clusters.some((each) => !coloured().includes(each.name))
      ? html`<span><b .style=${`background:${colour("")}`}></b>in other clusters</span>` : nothing}`}</span>`;

const controls = (picture) => html`<nav aria-label="Time">
  <button @click=${() => jump(false)}>‹ before</button>
  <button @click=${play}>${player.playing ? "pause" : "play"}</button>
  <button @click=${() => jump(true)}>next ›</button>
  <button aria-disabled=${model.at === null} @click=${() => go(null)}>now</button>
  <label>speed <input type="number" min="0.1" step="any" .value=${String(speed())} @change=${(event) => {
    player.speed = Math.max(0, event.target.valueAsNumber || 0);
    model.draw();
  }}>×</label>
  ${spans()}
  ${legend(picture)}</nav>`;

function draw() {
  const picture = shown();
  if (picture) give(picture.clusters, model.now.read);
  const largest = picture ? Math.max(...picture.clusters.map((each) => each.whole), 1) : 1;
  const { key } = document.activeElement.dataset;
  render(html`
    <header><h1>mcs</h1>${picture ? moment(picture) : nothing}<p role="status" class=${model.connected && !model.now?.missing && model.now?.read < 1 ? "reading" : ""}>${notice()}</p></header>
    ${picture ? html`<main>
      <div><section class=${picture.clusters.length > MANY ? "clusters many" : "clusters"} aria-label="Clusters">${picture.clusters.length
        ? picture.clusters.map((each, place) => cluster(each, place, largest, picture.clusters.length > TILES)) : html`<p>No cluster has joined yet.</p>`}</section>
        <div class="facts">${happened()}${who(picture)}</div>${model.now.reader
          ? html`<small>Read with the credentials of <bdi>${model.now.reader}</bdi></small>` : nothing}</div>
      <div>${story()}${waiting(picture)}
        <section class="questions" aria-label="Questions">${ask(picture)}${whatIf(picture)}</section></div>
    </main>
    <footer>${controls(picture)}${timeline()}</footer>` : html`<main><p>Reading the log …</p></main>`}`, document.body);
  if (picture) room.observe(document.querySelector("footer")); // again, it changes nothing
  // Rows are drawn again in their new order: the focus stays with its pod.
  if (key && document.activeElement.dataset.key !== key) focusOn(key);
}

function focusOn(key) {
  const found = document.querySelector(`[data-key="${CSS.escape(key)}"]`);
  if (found) found.focus();
}

// The footer covers nothing that has the focus.
const room = new ResizeObserver(([{ target }]) => {
  document.documentElement.style.scrollPaddingBottom = `${target.offsetHeight + 8}px`;
});

start(draw);
