// The timeline at the bottom of every view, with which the user selects the time to show.
import { html, nothing } from "../lit-html.js";
import { renderSelect } from "../components/controls.js";
import { renderIcon } from "../components/icons.js";
import { formatFieldTime, getFieldError, renderTimeField } from "../components/time-field.js";
import { getLogEnd, live } from "../core/live.js";
import { getLogStart, getTimeline } from "../core/log-timeline.js";
import { redraw } from "../core/redraw.js";
import { route } from "../core/router.js";
import { getSelectedTime } from "../core/selected-time.js";
import { formatDuration, formatTimestamp } from "../format/times.js";
import {
  describeCounts, findAxisMaximum, locatePointer, renderChart, renderLegend,
} from "./chart.js";
import {
  describeJumpTargets, describeLastJump, getSpeed, isPlaying, jump, listTimelineEvents, setSpeed,
  togglePlayback,
} from "./playback.js";
import {
  getChosenLength, getDetailedTimeline, getVisibleRange, moveToTime, setChosenLength, showsReadPart,
} from "./visible-range.js";
import { renderZonePicker } from "./zone-picker.js";

const TIME_FIELD = "Go to time";
const RANGES = [
  [60, "1 min"], [600, "10 min"], [3600, "1 hour"], [21600, "6 hours"], [86400, "1 day"],
  [604800, "1 week"],
];
const OUTAGE_CHANGES = ["is lost", "was removed"];
// The fraction of the visible range by which each key moves the selected time.
const KEY_STEPS = {
  ArrowLeft: -0.005, ArrowDown: -0.005, ArrowRight: 0.005, ArrowUp: 0.005,
  PageDown: -0.1, PageUp: 0.1,
};
// A typed time may lie this far outside the log, because the field shows only whole seconds and the
// newest events may still be on their way to the browser.
const START_TOLERANCE_MS = 1000;
const END_TOLERANCE_MS = 10000;

// Whether the user is moving the selected time with the keyboard.
let isUsingKeys = false;

function goToTypedTime(ms) {
  const isStartKnown = getTimeline().begins_ms > 0;
  if (ms !== null && isStartKnown && ms < getLogStart() - START_TOLERANCE_MS) {
    throw new Error(`${formatTimestamp(ms)} is before the event log begins. `
      + `Choose ${formatTimestamp(getLogStart())} or later.`);
  }
  if (ms > getLogEnd() + END_TOLERANCE_MS) {
    throw new Error(`${formatTimestamp(ms)} is after the event log ends. `
      + `Choose ${formatTimestamp(getLogEnd())} or earlier.`);
  }
  moveToTime(ms);
}

const renderIconButton = (label, icon, onClick) => html`
  <button type="button" class="button quiet icon-only" aria-label=${label} title=${label}
    @click=${onClick}>${renderIcon(icon)}</button>`;

const renderPlaybackButtons = () => html`<div class="timeline-playback">
  ${renderIconButton(`Previous ${describeJumpTargets()}`, "previous", () => jump(false))}
  ${renderIconButton(...(isPlaying() ? ["Pause", "pause"] : ["Play", "play"]), togglePlayback)}
  ${renderIconButton(`Next ${describeJumpTargets()}`, "next", () => jump(true))}
</div>`;

function renderLiveButton() {
  const isPresent = getSelectedTime() === null;
  const tone = isPresent && live.isLive ? "good" : "neutral";
  const hint = live.isLive ? "Follow the present" : "Go to the end of the event log";
  return html`<button type="button" class="button timeline-live tone-${tone}" title=${hint}
    aria-pressed=${isPresent} @click=${() => moveToTime(null)}>
    <span class="dot"></span>Live
  </button>`;
}

const renderSpeedField = () => html`<label class="timeline-speed">
  <span>Speed</span>
  <input type="number" aria-label="Playback speed" min="0.1" step="any" .value=${String(getSpeed())}
    @change=${({ target }) => setSpeed(target.valueAsNumber)}>×
</label>`;

function renderRangeSelect() {
  const chosen = getChosenLength() / 1000;
  const logSeconds = (getLogEnd() - getLogStart()) / 1000;
  const ranges = RANGES.filter(([seconds]) => seconds < logSeconds || seconds === chosen);
  if (chosen < Infinity && !ranges.some(([seconds]) => seconds === chosen)) {
    ranges.push([chosen, formatDuration(chosen * 1000)]);
  }
  const readPart = live.readSinceMs ? [["", "Read so far"]] : [];
  return html`<label class="timeline-range">
    <span>Range</span>
    ${renderSelect({
      label: "Range of the timeline",
      options: [...readPart, [Infinity, "All"], ...ranges],
      selected: showsReadPart() ? "" : chosen,
      onSelect: (seconds) => setChosenLength(seconds === "Infinity" ? "all" : seconds || null),
    })}
  </label>`;
}

function setUsingKeys(value) {
  isUsingKeys = value;
  redraw();
}

// Render the layer that makes the chart a slider. The invisible range input serves the keyboard and
// screen readers. The layer handles the pointer itself, because the thumb of a range input does not
// reach the edges of the input, and some phones move it only if the finger is exactly on it.
function renderSlider(chart, ms) {
  const { from, to } = chart.range;
  const goToPointer = (event, replace) => {
    moveToTime(Math.round(from + locatePointer(event) * (to - from)), { replace });
  };
  const handlePointerDown = (event) => {
    if (event.button !== 0) return;
    event.currentTarget.setPointerCapture(event.pointerId);
    goToPointer(event, false);
  };
  const handlePointerMove = (event) => {
    if (event.currentTarget.hasPointerCapture(event.pointerId)) goToPointer(event, true);
  };
  // A click focuses the input, so that the arrow keys can refine the time.
  const handleClick = ({ currentTarget }) => {
    currentTarget.querySelector("input").focus({ preventScroll: true });
    setUsingKeys(false);
  };
  // A series of key presses adds only one entry to the browser's history.
  const goByKey = (target) => {
    moveToTime(Math.round(target), { replace: isUsingKeys && getSelectedTime() !== null });
    setUsingKeys(true);
  };
  const handleKey = (event) => {
    if (event.key === "Escape") setUsingKeys(false);
    if (!Object.hasOwn(KEY_STEPS, event.key) || event.altKey || event.metaKey) return;
    event.preventDefault();
    goByKey(ms + KEY_STEPS[event.key] * (to - from));
  };
  return html`<div class="timeline-slider" @pointerdown=${handlePointerDown}
    @pointermove=${handlePointerMove} @click=${handleClick}>
    <input type="range" aria-label="Point in time" min=${from} max=${to} step="1"
      .value=${String(ms)} aria-valuetext="${formatTimestamp(ms)}, ${describeCounts(chart, ms)}"
      @keydown=${handleKey} @input=${({ target }) => goByKey(target.valueAsNumber)}
      @focus=${() => setUsingKeys(true)} @blur=${() => setUsingKeys(false)}>
  </div>`;
}

// Return the periods in which a cluster was lost or removed, as {cluster, from, to}.
function listOutages({ marks, lost_at_start: lostAtStart }) {
  const outages = lostAtStart.map((cluster) => ({ cluster, from: 0, to: Infinity }));
  const ongoing = new Map(outages.map((outage) => [outage.cluster, outage]));
  for (const [ms, cluster, change] of marks) {
    if (ongoing.has(cluster)) ongoing.get(cluster).to = ms;
    ongoing.delete(cluster);
    if (!OUTAGE_CHANGES.includes(change)) continue;
    outages.push({ cluster, from: ms, to: Infinity });
    ongoing.set(cluster, outages.at(-1));
  }
  return outages;
}

function getChartData() {
  const timeline = getDetailedTimeline();
  const [range, cluster] = [getVisibleRange(), route.cluster];
  const outages = listOutages(timeline);
  return { name: "timeline", samples: timeline.samples, range, cluster, outages };
}

function renderTimelineChart(chart, ms) {
  const { samples, range, cluster } = chart;
  return renderChart({
    ...chart,
    maximum: findAxisMaximum(samples, range, cluster),
    events: listTimelineEvents()
      .filter((event) => event.kind === "cluster")
      .filter((event) => event.ms >= range.from && event.ms <= range.to),
    selectedMs: ms,
    cursorTone: getSelectedTime() === null ? "neutral" : "past",
    tooltipMs: isUsingKeys ? ms : null,
    overlay: renderSlider(chart, ms),
  });
}

function renderMessage() {
  const error = getFieldError(TIME_FIELD);
  return html`<p class="timeline-message tone-${error ? "bad" : "past"}" aria-live="polite"
    >${error || describeLastJump() || nothing}</p>`;
}

export function renderTimeline() {
  if (!getLogEnd()) {
    return html`<p class="timeline-empty muted">The event log has no events yet.</p>`;
  }
  const ms = getSelectedTime() ?? getLogEnd();
  const chart = getChartData();
  return html`<section class="timeline ${isPlaying() ? "playing" : ""}" aria-label="Timeline">
    ${renderPlaybackButtons()}
    <div class="timeline-controls">
      ${renderTimeField({ label: TIME_FIELD, text: formatFieldTime(ms), onTime: goToTypedTime })}
      ${renderZonePicker(ms)}
      ${renderLiveButton()}
      ${renderLegend(chart)}
      ${renderSpeedField()}
      ${renderRangeSelect()}
    </div>
    ${renderTimelineChart(chart, ms)}
    ${renderMessage()}
  </section>`;
}
