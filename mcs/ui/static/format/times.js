// Formatting of times, in the time zone that the user has chosen, and of durations.
import { getTimeZone } from "../core/preferences.js";

const MINUTE_MS = 60000;
// One formatter for each time zone. They are reused, because creating them is slow.
const offsetFormatters = new Map();

// Return the number of minutes by which the chosen time zone is ahead of UTC at a given time.
export function getZoneOffsetMinutes(ms) {
  const timeZone = getTimeZone();
  if (!offsetFormatters.has(timeZone)) {
    const options = { timeZone, timeZoneName: "longOffset" };
    offsetFormatters.set(timeZone, new Intl.DateTimeFormat("en", options));
  }
  const match = /GMT([+-])(\d\d):(\d\d)/.exec(offsetFormatters.get(timeZone).format(ms));
  if (!match) return 0;
  const [, sign, hours, minutes] = match;
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
}

// Return the date and the clock time in the chosen time zone.
function splitTime(ms) {
  const [date, time] = new Date(ms + getZoneOffsetMinutes(ms) * MINUTE_MS).toISOString().split("T");
  return { date, clock: time.slice(0, "00:00:00".length) };
}

function formatOffset(minutes) {
  if (!minutes) return " UTC";
  const digits = new Date(Math.abs(minutes) * MINUTE_MS).toISOString().slice(11, 16);
  return (minutes < 0 ? "-" : "+") + digits;
}

export const formatDate = (ms) => splitTime(ms).date;

// Format the clock time, and include the date if it differs from the date of `besideMs`.
export function formatTime(ms, besideMs = ms) {
  const { date, clock } = splitTime(ms);
  return date === formatDate(besideMs) ? clock : `${date} ${clock}`;
}

// Format a time with its date and offset, so that it can be copied to an option such as --at.
export function formatTimestamp(ms) {
  const { date, clock } = splitTime(ms);
  return `${date} ${clock}${formatOffset(getZoneOffsetMinutes(ms))}`;
}

// Convert the times in a text from the server, which are in UTC, to the chosen time zone.
export function localizeTimes(text) {
  return text.replace(
    /(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d(?::\d\d)?)(?:\.\d+)?(?: UTC|Z)\b/g,
    (original, date, clock) => {
      const ms = Date.parse(`${date}T${clock}Z`);
      // The text can quote a container's message, whose time need not be valid.
      return Number.isNaN(ms) ? original : formatTimestamp(ms);
    },
  );
}

export function formatDuration(ms) {
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3600) return `${Math.round(seconds / 60)} min`;
  if (seconds < 48 * 3600) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86400)} days`;
}

// Format the age of a pod. Return "" if its creation time is unknown, or if the clock of its
// cluster is ahead.
export function formatAge(created, nowMs) {
  const ageMs = nowMs - Date.parse(created);
  return ageMs >= 0 ? formatDuration(ageMs) : "";
}
