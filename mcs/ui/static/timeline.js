// The timeline, which shows the running pods per cluster, the waiting pods and notable events.
import { html, svg, nothing } from "./lit-html.js";
import { getColour, listColouredClusters } from "./colours.js";
import { countRunning, describeEvent, listNotableEvents } from "./moments.js";
import { getLogEnd, getLogStart, getTimeline, model, zoom } from "./model.js";
import { goToTime } from "./player.js";
import { getSimulatedOutcome } from "./whatif.js";
import { formatPods, formatTime } from "./words.js";

const WIDTH = 1000;
const HEIGHT = 100;
// The number of arrow key presses that cross the visible range.
const KEY_STEPS = 200;
const MINUTE = 60000;
const SPANS = [["1 min", MINUTE], ["10 min", 10 * MINUTE], ["1 h", 60 * MINUTE], ["1 day", 1440 * MINUTE], ["1 week", 10080 * MINUTE]];
// The approximate width of one character of a label, in pixels.
const CHARACTER_WIDTH = 6.6;

// Return the visible range, after moving it if the selected time is outside it.
function updateVisibleRange() {
  const [first, last] = [getLogStart(), Math.max(getLogEnd(), getLogStart() + 1)];
  const at = model.at ?? last;
  const wide = Math.min(model.span, last - first);
  if (model.at === null || at < model.left || at > model.left + wide) model.left = at - wide / 2;
  model.left = Math.max(first, Math.min(model.left, last - wide));
  return [model.left, model.left + wide];
}

// Return the SVG path of the area between two step functions. Each value applies until the next x.
function buildAreaPath(x, lower, upper) {
  const there = upper.map((y, step) => `V${y}H${x[step + 1]}`).join("");
  const back = lower.map((y, step) => `V${y}H${x[step]}`).reverse().join("");
  return `M${x[0]} ${lower[0]}${there}${back}Z`;
}

// Return the stacked layers from the bottom up: other clusters, the legend's clusters in reverse
// order, and waiting pods.
function buildLayers(samples) {
  if (model.clusterFilter) return [[getColour(model.clusterFilter), samples.map((each) => countRunning(each))]];
  const named = listColouredClusters();
  const own = samples.map((each) => named.map((name) => each[2][name] || 0));
  return [[getColour(""), samples.map((each, at) => countRunning(each) - own[at].reduce((total, count) => total + count, 0))],
    ...named.map((name, place) => [getColour(name), own.map((each) => each[place])]).reverse(),
    ["var(--wait)", samples.map((each) => each[1])]];
}

function renderAreas(samples, maximum, place) {
  const x = [...samples.map((each) => place(each[0])), WIDTH];
  const height = (count) => HEIGHT - (count / maximum) * (HEIGHT - 4);
  let counts = samples.map(() => 0);
  return buildLayers(samples).map(([fill, values]) => {
    const lower = counts.map(height);
    counts = counts.map((count, at) => count + values[at]);
    return svg`<path d=${buildAreaPath(x, lower, counts.map(height))} .style=${`fill:${fill}`}></path>`;
  });
}

// Render a label above each event, and omit labels that would overlap.
function renderLabels(found, place) {
  const wide = Math.max(document.documentElement.clientWidth - 32, 1);
  let free = 0;
  return found.map((each) => {
    const [text, left] = [describeEvent(each), (place(each.ms) / WIDTH) * wide];
    const begins = Math.min(left, wide - text.length * CHARACTER_WIDTH);
    if (begins < free) return nothing;
    free = begins + text.length * CHARACTER_WIDTH + 12;
    return html`<span .style=${`left:${begins}px`}>${text}</span>`;
  });
}

// Render the selector for the length of the visible range. A shorter range allows a more precise
// selection of time.
export function renderRangeSelector() {
  const found = SPANS.filter((each) => each[1] < getLogEnd() - getLogStart() || each[1] === model.span);
  return found.length ? html`<label>show <select @change=${(event) => zoom(Number(event.target.value))}>
    <option value="Infinity">all</option>${found.map(([name, ms]) => html`<option value=${ms} ?selected=${ms === model.span}>${name}</option>`)}
  </select></label>` : nothing;
}

export function renderTimeline() {
  const [from, to] = updateVisibleRange();
  const { samples } = getTimeline();
  const place = (ms) => Math.max(0, Math.min(WIDTH, ((ms - from) / (to - from)) * WIDTH));
  const at = model.at ?? to;
  const found = listNotableEvents().filter((each) => each.ms >= from && each.ms <= to);
  const within = (all) => all.filter((each, step) => each[0] <= to && (all[step + 1] || [to])[0] >= from);
  const [seen, simulated] = [within(samples), getSimulatedOutcome()];
  const below = simulated ? within(simulated.line) : [];
  const maximum = Math.max(0, ...[...seen, ...below].map((each) => countRunning(each) + (model.clusterFilter ? 0 : each[1])));
  const renderSamples = (all) => (all.length ? renderAreas(all, Math.max(1, maximum), place) : nothing);
  const bar = (ms, kind) => svg`<line class=${kind} x1=${place(ms)} x2=${place(ms)} y1="0" y2=${HEIGHT}></line>`;
  const handleKey = (event) => {
    const direction = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[event.key];
    if (!direction) return;
    event.preventDefault();
    goToTime(Math.round(at + (direction * (to - from)) / KEY_STEPS));
  };
  return html`<div class="flags" aria-hidden="true">${renderLabels(found, place)}</div>
    <div class=${simulated ? "past two" : "past"}>
      <svg viewBox="0 0 ${WIDTH} ${HEIGHT}" preserveAspectRatio="none" aria-hidden="true">
        ${simulated ? svg`<g transform="scale(1 .48)">${renderSamples(seen)}</g><g transform="translate(0 52) scale(1 .48)">${renderSamples(below)}</g>` : renderSamples(seen)}
        ${found.filter((each) => each.clusters).map((each) => bar(each.ms, "mark"))}${bar(at, "at")}
      </svg>
      <input type="range" min=${Math.floor(from)} max=${Math.ceil(to)} step="1" .value=${String(at)} aria-label="Point in time"
        aria-valuetext=${model.at === null ? "now" : formatTime(at)} @keydown=${handleKey}
        @input=${(event) => goToTime(Number(event.target.value))}>
    </div>
    ${simulated ? html`<p class="ends"><span>above: recorded; below: <bdi>${simulated.name}</bdi></span></p>` : nothing}
    <p class="ends"><span>${formatTime(from)}</span><span>${maximum ? `up to ${formatPods(maximum)}` : "no elected pods"}</span><span>${formatTime(to, from)}</span></p>`;
}
