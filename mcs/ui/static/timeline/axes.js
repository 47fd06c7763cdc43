// The ticks of a chart's time axis and value axis.
import { formatDate, formatTime, getZoneOffsetMinutes } from "../format/times.js";

const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const TIME_STEPS_MS = [
  ...[1, 2, 5, 10, 15, 30].map((seconds) => seconds * SECOND_MS),
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE_MS),
  ...[1, 2, 3, 6, 12].map((hours) => hours * HOUR_MS),
  ...[1, 2, 7, 14, 28, 91, 364].map((days) => days * DAY_MS),
];
// Ticks are counted from this Monday, so that weekly ticks fall on Mondays.
const ORIGIN_MS = Date.UTC(1970, 0, 5);

const formatDay = new Intl.DateTimeFormat("en", { month: "short", day: "numeric", timeZone: "UTC" })
  .format;

const getOffsetMs = (ms) => getZoneOffsetMinutes(ms) * MINUTE_MS;

function formatTick(ms, stepMs) {
  if (stepMs > 28 * DAY_MS) return formatDate(ms);
  const clock = formatTime(ms);
  if (clock === "00:00:00" || stepMs >= DAY_MS) return formatDay(ms + getOffsetMs(ms));
  return stepMs < MINUTE_MS ? clock : clock.slice(0, "00:00".length);
}

// Return at most about `maxCount` ticks as {ms, label}, at round times of the chosen time zone.
export function listTimeTicks({ from, to }, maxCount) {
  const stepMs = TIME_STEPS_MS.find((step) => (to - from) / step <= maxCount)
    ?? Math.ceil((to - from) / maxCount / DAY_MS) * DAY_MS;
  const firstOffsetMs = getOffsetMs(from);
  const firstStep = Math.ceil((from + firstOffsetMs - ORIGIN_MS) / stepMs);
  const ticks = [];
  for (let ms = ORIGIN_MS + firstStep * stepMs - firstOffsetMs; ms <= to; ms += stepMs) {
    // Longer steps stay on round clock times when daylight saving time begins or ends.
    const tickMs = stepMs > HOUR_MS ? ms + firstOffsetMs - getOffsetMs(ms) : ms;
    if (tickMs <= to) ticks.push({ ms: tickMs, label: formatTick(tickMs, stepMs) });
  }
  return ticks;
}

// Return a round, even number that is at least `value`, for the top of the value axis.
export function roundUpAxisMaximum(value) {
  if (value <= 10) return Math.max(2, Math.ceil(value / 2) * 2);
  const power = 10 ** Math.floor(Math.log10(value));
  const factors = [1, 1.2, 1.6, 2, 3, 4, 5, 6, 8, 10];
  return factors.map((factor) => Math.round(factor * power)).find((round) => round >= value);
}
