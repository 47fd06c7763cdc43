// A chart of the numbers of running and pending pods over time, with axes and a tooltip.
//
// A sample is [Unix ms, pending pods, placed pods by cluster], and applies until the next sample.
import { html, nothing, svg } from "../lit-html.js";
import { redraw } from "../core/redraw.js";
import { formatCount, formatNumber, sum } from "../format/amounts.js";
import { formatTimestamp } from "../format/times.js";
import { listTimeTicks, roundUpAxisMaximum } from "./axes.js";

// The size of the drawing in SVG units. The browser stretches it to the size of the chart.
const WIDTH = 1000;
const HEIGHT = 100;
// The window needs this many pixels of width for each label of the time axis.
const WINDOW_WIDTH_PER_TICK = 100;
// A label this close to the right edge, in pixels, would stick out of the chart.
const EDGE_MARGIN = 30;
// The tooltip describes the events that are at most this many pixels from the pointer.
const EVENT_DISTANCE = 10;
const MAX_CLUSTER_ROWS = 6;
const MAX_TOOLTIP_EVENTS = 3;
const EMPTY_SAMPLE = [0, 0, {}];

const formatAxisValue = new Intl.NumberFormat("en", { notation: "compact" }).format;
// Adding up the clusters of every sample in every render would be slow.
const placedTotals = new WeakMap();
// The name of the chart under the pointer, and the pointer's position from 0 to 1.
let pointer = null;

function countPlaced(sample, cluster) {
  if (cluster) return Object.hasOwn(sample[2], cluster) ? sample[2][cluster] : 0;
  if (!placedTotals.has(sample)) placedTotals.set(sample, sum(Object.values(sample[2])));
  return placedTotals.get(sample);
}

const listLostClusters = ({ outages = [] }, ms) => outages
  .filter(({ from, to }) => from <= ms && ms < to)
  .map(({ cluster }) => cluster);

// Count the pods of a sample by status. As in the table of pods, the status of a pod in a lost
// cluster is Unknown. A pending pod has no cluster yet, so the chart of one cluster shows none.
function countPods(chart, sample, ms = sample[0]) {
  const { cluster } = chart;
  const lost = listLostClusters(chart, ms).filter((name) => !cluster || name === cluster);
  const unknown = sum(lost.map((name) => countPlaced(sample, name)));
  const [placed, pending] = [countPlaced(sample, cluster), cluster ? 0 : sample[1]];
  return { running: placed - unknown, unknown, placed, pending, total: placed + pending };
}

const nameRunningPods = (cluster) => (cluster ? `Running in ${cluster}` : "Running");
const findSample = (samples, ms) => samples.findLast(([time]) => time <= ms) ?? EMPTY_SAMPLE;
const toFraction = (ms, { from, to }) => Math.max(0, Math.min(1, (ms - from) / (to - from)));
const toLeftStyle = (ms, range) => `left:${toFraction(ms, range) * 100}%`;

const selectSamples = (samples, { from, to }) => samples
  .filter(([ms], index) => ms <= to && (samples[index + 1]?.[0] ?? to) >= from);

// Return the top of a value axis that suits the samples within a range.
export function findAxisMaximum(samples, range, cluster) {
  const counts = selectSamples(samples, range)
    .map((sample) => countPods({ cluster }, sample).total);
  return roundUpAxisMaximum(Math.max(0, ...counts));
}

// Describe the pod counts at a time, for screen readers.
export function describeCounts(chart, ms) {
  const { running, unknown, pending } = countPods(chart, findSample(chart.samples, ms), ms);
  return [
    `${formatCount(running, "pod")} running${chart.cluster ? ` in ${chart.cluster}` : ""}`,
    unknown && `${formatNumber(unknown)} unknown`,
    !chart.cluster && `${formatNumber(pending)} pending`,
  ].filter(Boolean).join(", ");
}

// Return the position of a pointer event in a chart's plot, from 0 to 1.
export function locatePointer(event) {
  const { left, width } = event.currentTarget.getBoundingClientRect();
  return Math.max(0, Math.min(1, (event.clientX - left) / width));
}

function renderAreas(chart) {
  const { samples, range, maximum } = chart;
  const visible = selectSamples(samples, range);
  if (!visible.length) return nothing;
  const x = [...visible.map(([ms]) => (toFraction(ms, range) * WIDTH).toFixed(1)), WIDTH];
  const counts = visible.map((sample) => countPods(chart, sample));
  const toHeights = (key) => counts
    .map((count) => (HEIGHT * (1 - count[key] / maximum)).toFixed(1));
  const renderArea = (tone, lower, upper) => {
    const forward = upper.map((y, index) => `V${y}H${x[index + 1]}`).join("");
    const backward = lower.map((y, index) => `V${y}H${x[index]}`).reverse().join("");
    return svg`<path class="tone-${tone}" d="M${x[0]} ${lower[0]}${forward}${backward}Z"></path>`;
  };
  const [running, placed, total] = ["running", "placed", "total"].map(toHeights);
  return [
    renderArea("good", counts.map(() => HEIGHT), running),
    renderArea("bad", running, placed),
    renderArea("pending", placed, total),
  ];
}

const renderCount = (label, count, tone) => html`<div class=${tone ? "" : "chart-tooltip-part"}>
  <span>${tone ? html`<span class="dot tone-${tone}"></span>` : nothing}${label}</span>
  <span class="numeric">${formatNumber(count)}</span>
</div>`;

function renderClusterCounts(chart, sample, ms) {
  const { maxClusterRows = MAX_CLUSTER_ROWS } = chart;
  const lost = listLostClusters(chart, ms);
  const counts = Object.entries(sample[2])
    .filter(([name]) => !lost.includes(name))
    .sort(([, first], [, second]) => second - first);
  if (counts.length > maxClusterRows) {
    const others = counts.splice(maxClusterRows - 1).map(([, count]) => count);
    counts.push([formatCount(others.length, "other cluster"), sum(others)]);
  }
  return counts.map(([name, count]) => renderCount(name, count));
}

function renderTooltip(chart, ms) {
  const { samples, range, cluster, events = [] } = chart;
  const sample = findSample(samples, ms);
  const { running, unknown, pending } = countPods(chart, sample, ms);
  const distanceMs = ((range.to - range.from) * EVENT_DISTANCE) / innerWidth;
  const nearby = events.filter((event) => Math.abs(event.ms - ms) <= distanceMs);
  const fraction = toFraction(ms, range);
  return html`<div class="chart-tooltip ${fraction > 0.5 ? "in-right-half" : ""}" role="tooltip"
    .style=${`--position:${fraction * 100}%`}>
    <time>${formatTimestamp(ms)}</time>
    ${cluster ? nothing : renderCount("Pending", pending, "pending")}
    ${unknown ? renderCount("Unknown (cluster lost)", unknown, "bad") : nothing}
    ${renderCount(nameRunningPods(cluster), running, "good")}
    ${cluster ? nothing : renderClusterCounts(chart, sample, ms)}
    ${nearby.slice(0, MAX_TOOLTIP_EVENTS).map(({ tone, text }) => html`
      <p class="tone-${tone}">${text}</p>`)}
  </div>`;
}

function renderTimeAxis(range) {
  const ticks = listTimeTicks(range, Math.max(5, innerWidth / WINDOW_WIDTH_PER_TICK))
    .filter(({ ms }) => (1 - toFraction(ms, range)) * innerWidth > EDGE_MARGIN);
  return html`<div class="chart-time-axis" aria-hidden="true">
    ${ticks.map(({ ms, label }) => html`<span .style=${toLeftStyle(ms, range)}>${label}</span>`)}
  </div>`;
}

function movePointer(position) {
  pointer = position;
  redraw();
}

// Render the legend of a chart. Without a chart, the legend has the Running and the Pending pods.
export function renderLegend(chart = {}) {
  const { cluster, outages = [], samples, range } = chart;
  const hasUnknownPods = outages.length > 0
    && selectSamples(samples, range).some((sample) => countPods(chart, sample).unknown);
  const renderEntry = (tone, text) => html`
    <span class="legend-${tone}"><span class="dot tone-${tone}"></span>${text}</span>`;
  return html`<span class="chart-legend">
    ${renderEntry("good", nameRunningPods(cluster))}
    ${hasUnknownPods ? renderEntry("bad", "Unknown") : nothing}
    ${cluster ? nothing : renderEntry("pending", "Pending")}
  </span>`;
}

// Render a chart, which has these fields:
//   name        A name for the chart. Charts with the same name show their tooltips together.
//   samples     The samples, oldest first.
//   range       The period to show, as {from, to} in Unix ms.
//   maximum     The top of the value axis.
//   cluster     The only cluster to show, if any.
//   events      The events to mark, as {ms, tone, text}.
//   outages     The periods in which clusters were lost, as {cluster, from, to}.
//   selectedMs  The time to mark with a cursor, if any.
//   cursorTone  The tone of the cursor.
//   tooltipMs   The time for which to show the tooltip while the pointer is elsewhere, if any.
//   overlay     Further content that covers the plot.
//   maxClusterRows  The number of rows for clusters in the tooltip, if it must be small.
export function renderChart(chart) {
  const { name, range, maximum, events = [], selectedMs } = chart;
  const isHovered = pointer?.name === name;
  const tooltipMs = isHovered
    ? Math.round(range.from + pointer.fraction * (range.to - range.from))
    : chart.tooltipMs;
  const followPointer = (event) => movePointer({ name, fraction: locatePointer(event) });
  const renderLine = (className, ms) => html`
    <span class=${className} .style=${toLeftStyle(ms, range)}></span>`;
  // A finger leaves the chart when it is lifted. Its tooltip stays until the next touch elsewhere.
  const handleLeave = (event) => event.pointerType === "touch" || movePointer(null);
  return html`<div class="chart">
    <div class="chart-value-axis" aria-hidden="true">
      ${[maximum, maximum / 2, 0].map((value) => html`<span>${formatAxisValue(value)}</span>`)}
    </div>
    <div class="chart-plot" @pointerdown=${followPointer} @pointermove=${followPointer}
      @pointerleave=${handleLeave}>
      <svg viewBox="0 0 ${WIDTH} ${HEIGHT}" preserveAspectRatio="none" aria-hidden="true">
        ${renderAreas(chart)}
      </svg>
      ${events.map(({ ms, tone }) => renderLine(`chart-event tone-${tone}`, ms))}
      ${selectedMs ? renderLine(`chart-cursor tone-${chart.cursorTone}`, selectedMs) : nothing}
      ${isHovered ? renderLine("chart-hover-line", tooltipMs) : nothing}
      ${chart.overlay ?? nothing}
      ${tooltipMs ? renderTooltip(chart, tooltipMs) : nothing}
    </div>
    ${renderTimeAxis(range)}
  </div>`;
}

for (const type of ["pointerdown", "keydown"]) {
  addEventListener(type, () => pointer && movePointer(null), { capture: true });
}
addEventListener("resize", redraw);
