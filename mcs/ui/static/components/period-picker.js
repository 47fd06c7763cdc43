// The choice of a period for a report. In a link, `period` names a preset, and `since` and `until`
// hold typed times. A period without `until` ends at the selected time.
import { html, nothing } from "../lit-html.js";
import { toTimestamp } from "../core/api.js";
import { getLogEnd, live } from "../core/live.js";
import { getLogStart } from "../core/log-timeline.js";
import { navigate, route } from "../core/router.js";
import { getSelectedTime, getTimeParameters } from "../core/selected-time.js";
import { formatTimestamp } from "../format/times.js";
import { getVisibleRange } from "../timeline/visible-range.js";
import { renderSelect } from "./controls.js";
import { renderError } from "./page.js";
import { formatFieldTime, getFieldError, renderTimeField } from "./time-field.js";

const HOUR_MS = 3600000;
const PRESETS = new Map([
  ["1h", { text: "Last hour", lengthMs: HOUR_MS }],
  ["24h", { text: "Last 24 hours", lengthMs: 24 * HOUR_MS }],
  ["7d", { text: "Last 7 days", lengthMs: 7 * 24 * HOUR_MS }],
  ["30d", { text: "Last 30 days", lengthMs: 30 * 24 * HOUR_MS }],
  ["all", { text: "Whole event log", lengthMs: Infinity }],
  ["timeline", { text: "Range of the timeline" }],
]);
// A period that moves with a live log changes only at this interval, to limit the requests.
const LIVE_STEP_MS = 10000;

const toIsoTime = (ms) => new Date(ms).toISOString();

function getPresetName(defaultName) {
  if (route.since || route.until) return "custom";
  return PRESETS.has(route.period) ? route.period : defaultName;
}

// Return the wanted period as {from, to} in Unix ms. The event log may cover only a part of it.
function getWantedRange(presetName) {
  if (presetName === "timeline") return getVisibleRange();
  const selectedMs = getSelectedTime() ?? getLogEnd();
  if (presetName !== "custom") {
    return { from: selectedMs - PRESETS.get(presetName).lengthMs, to: selectedMs };
  }
  return {
    from: route.since ? Date.parse(route.since) : -Infinity,
    to: route.until ? Date.parse(route.until) : selectedMs,
  };
}

function findProblem({ from, to }) {
  if (from > to) return "The period ends before it begins. Choose an earlier time in From.";
  if (to >= getLogStart() && from <= getLogEnd()) return "";
  return "The event log does not cover this period. It runs from "
    + `${formatTimestamp(getLogStart())} to ${formatTimestamp(getLogEnd())}.`;
}

// Return the chosen period, with these fields:
//   presetName  The name of the preset, or "custom".
//   from, to    The part of the period that the event log covers, in Unix ms.
//   isPartial   Whether the event log lacks a part of the period.
//   problem     The reason why there can be no report on the period, or "".
//   parameters  The parameters `from` and `to` for a request.
//   revision    A value that changes when a response is out of date.
export function getPeriod(defaultName) {
  const presetName = getPresetName(defaultName);
  const wanted = getWantedRange(presetName);
  const isMoving = live.isLive && !getTimeParameters().at && presetName !== "custom";
  const stepMs = isMoving ? LIVE_STEP_MS : 1;
  const from = Math.max(getLogStart(), Math.floor(wanted.from / stepMs) * stepMs);
  const to = Math.min(getLogEnd(), wanted.to);
  const reachesEnd = to === getLogEnd();
  // A typed end is exact, so that adjoining periods add up. The selected time includes its events.
  const formatEnd = route.until ? toIsoTime : toTimestamp;
  return {
    presetName,
    from,
    to,
    isPartial: (wanted.from > -Infinity && wanted.from < getLogStart() - 1000) || wanted.to > to,
    problem: findProblem(wanted),
    parameters: {
      from: from > getLogStart() ? toIsoTime(from) : "",
      to: reachesEnd ? "" : formatEnd(to),
    },
    revision: `${live.fractionRead === 1} ${reachesEnd && Math.floor(to / LIVE_STEP_MS)}`,
  };
}

// Render the fields. `onChange` receives the changed link parameters.
export function renderPeriodPicker(period, onChange = navigate) {
  const fixedPeriod = { period: null, since: toIsoTime(period.from), page: null };
  const selectPreset = (name) => onChange(name === "custom"
    ? { ...fixedPeriod, until: toIsoTime(period.to) }
    : { period: name, since: null, until: null, page: null });
  const renderEnd = (label, parameter, shownMs) => html`<label class="field">
    <span>${label}</span>
    ${renderTimeField({
      label,
      text: formatFieldTime(route[parameter] ? Date.parse(route[parameter]) : shownMs),
      onTime: (ms) => onChange({
        ...fixedPeriod, since: route.since ?? fixedPeriod.since, [parameter]: ms && toIsoTime(ms),
      }),
    })}
  </label>`;
  const options = [...PRESETS].map(([name, { text }]) => [name, text]);
  return html`
    <label class="field period-preset">
      <span>Period</span>
      ${renderSelect({
        label: "Period",
        options: [...options, ["custom", "Custom"]],
        selected: period.presetName,
        onSelect: selectPreset,
      })}
    </label>
    ${renderEnd("From", "since", period.from)}
    ${renderEnd("To", "until", period.to)}`;
}

// Render the reason why a typed time or the whole period is invalid, if there is one.
export function renderPeriodError(period) {
  const error = getFieldError("From") || getFieldError("To") || period.problem;
  return error ? renderError(error) : nothing;
}
