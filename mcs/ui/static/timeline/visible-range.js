// The period that the timeline shows. In a link, `show` is its length in seconds or `all`, and
// `from` is its beginning. Without `show`, the timeline shows what the server has read so far,
// because a longer period makes the server read older parts of the event log.
import { createLookup, toTimestamp } from "../core/api.js";
import { getLogEnd, live } from "../core/live.js";
import { getLogStart, getTimeline } from "../core/log-timeline.js";
import { navigate, route } from "../core/router.js";
import { getSelectedTime, selectTime } from "../core/selected-time.js";

// While the range follows the present, its samples are requested again after this fraction of its
// length, but not more often than every MIN_REFRESH_MS.
const REFRESH_FRACTION = 1 / 50;
const MIN_REFRESH_MS = 10000;

const lookUpDetails = createLookup("line");
const lookUpWholeLog = createLookup("line");

// Return whether the timeline leaves out older events because the user has chosen no length.
export const showsReadPart = () => !route.show && live.readSinceMs > 0;

// Return the length that the user has chosen in ms, or else Infinity.
export const getChosenLength = () => (route.show > 0 ? Math.max(1, route.show * 1000) : Infinity);

// Return the range that starts at `preferredFrom`, or a centered range if that one lacks `ms`.
function placeRange(ms, preferredFrom) {
  const readStart = showsReadPart() ? Math.min(live.readSinceMs, ms ?? Infinity) : 0;
  const logStart = Math.max(getLogStart(), readStart);
  const logEnd = Math.max(getLogEnd(), logStart + 1);
  const length = Math.min(getChosenLength(), logEnd - logStart);
  const isInside = ms !== null && ms >= preferredFrom && ms <= preferredFrom + length;
  const wanted = isInside ? preferredFrom : (ms ?? logEnd) - length / 2;
  const from = Math.round(Math.max(logStart, Math.min(wanted, logEnd - length)));
  return { from, to: Math.round(from + length) };
}

// Return the visible range as {from, to} in Unix ms. It always contains the selected time.
export const getVisibleRange = () => placeRange(getSelectedTime(), Date.parse(route.from));

export function setChosenLength(seconds) {
  navigate({ show: seconds, from: null });
}

// Select a time like `selectTime`, and move the visible range only if the time lies outside it.
export function moveToTime(ms, options) {
  const previous = getVisibleRange();
  const loaded = selectTime(ms, options);
  const isFixed = getSelectedTime() !== null && getChosenLength() < Infinity;
  const { from } = placeRange(getSelectedTime(), previous.from);
  navigate({ from: isFixed ? new Date(from).toISOString() : null }, { replace: true });
  return loaded;
}

// Return the samples that the server has read, with more detailed samples in the visible range.
export function getDetailedTimeline() {
  const timeline = getTimeline();
  if (!timeline.begins_ms) return timeline;
  if (getChosenLength() === Infinity) {
    // This request makes the server read the whole log, after which `getTimeline` returns it all.
    if (route.show && live.readSinceMs) lookUpWholeLog({ from: toTimestamp(getLogStart()) });
    return timeline;
  }
  const { from, to } = getVisibleRange();
  // A range that ends in the present moves all the time, so request it again only in steps.
  const followsLog = to >= getLogEnd();
  const stepMs = followsLog ? Math.max(MIN_REFRESH_MS, getChosenLength() * REFRESH_FRACTION) : 1;
  const steppedFrom = Math.floor(from / stepMs) * stepMs;
  const parameters = { from: toTimestamp(steppedFrom), to: followsLog ? "" : toTimestamp(to) };
  const revision = Math.floor(to / stepMs);
  const details = lookUpDetails(parameters, revision).data?.samples ?? [];
  if (!details.length) return timeline;
  const before = timeline.samples.filter(([ms]) => ms < details[0][0]);
  const after = timeline.samples.filter(([ms]) => ms > details.at(-1)[0]);
  return { ...timeline, samples: [...before, ...details, ...after] };
}
