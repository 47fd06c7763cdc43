// The time that the user has selected, and the state of the federation at that time.
import { createLookup, fetchJson, toTimestamp } from "./api.js";
import { getLiveRevision, getLogEnd, getReadRevision, live } from "./live.js";
import { getLogStart, getTimeline } from "./log-timeline.js";
import { linkTo, navigate, onRouteChange, route } from "./router.js";

const TIME_PARAMETERS = ["at", "from", "since", "until"];

const lookUpSnapshot = createLookup("moment");
let shownSnapshot = null;
const seenSnapshots = new WeakSet();
let snapshotError = "";
let linkError = "";
// The functions that resolve the promises of `selectTime`.
const waitingForSnapshot = [];

const isIsoTime = (text) => /^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(text) && !isNaN(Date.parse(text));
const listTypedTimes = (parameters = route) => TIME_PARAMETERS
  .filter((name) => parameters[name] && !isIsoTime(parameters[name]));

// Return the Unix ms of a typed time in a link. The server parses it, so that links accept the same
// values as the option --at. Only the selected time must lie within the event log.
async function parseTime(name, text) {
  const request = name === "at" ? fetchJson("moment", { at: text }) : fetchJson("time", { text });
  return (await request).time_ms;
}

// Rewrite a typed time in the link as an ISO time, or remove it if it is invalid.
async function resolveTypedTime(name) {
  const text = route[name];
  const { ms, error } = await parseTime(name, text)
    .then((parsed) => ({ ms: parsed }), (problem) => ({ error: problem.message }));
  if (route[name] !== text) return;
  navigate({ [name]: error ? null : new Date(ms).toISOString() }, { replace: true });
  if (error) linkError = error;
}

onRouteChange((previous) => {
  // The error stays visible until the user navigates. The rewriting of a link does not count.
  if (!listTypedTimes(previous).length) linkError = "";
  listTypedTimes().filter((name) => route[name] !== previous[name]).forEach(resolveTypedTime);
});

// Return the selected time in Unix ms, or null for the present.
export const getSelectedTime = () => (isIsoTime(route.at) ? Date.parse(route.at) : null);

// Return the reason why the time in the link cannot be shown, or "".
export const getTimeError = () => linkError || snapshotError;

// Return the parameters with which a request reads the selected time.
export function getTimeParameters() {
  const ms = getSelectedTime();
  const isPresent = ms === null || (live.fractionRead === 1 && ms >= getLogEnd());
  return isPresent ? {} : { at: toTimestamp(ms) };
}

// Return a value that changes whenever a response for the selected time may be out of date.
export function getRevision() {
  return `${getReadRevision()} ${getTimeParameters().at ? "" : getLiveRevision()}`;
}

function formatLinkTime(ms) {
  if (ms === null || ms >= getLogEnd()) return null;
  return new Date(getTimeline().begins_ms ? Math.max(ms, getLogStart()) : ms).toISOString();
}

export const linkToTime = (ms) => linkTo({ at: formatLinkTime(ms) });

// Select a time. Null, or a time at or after the end of the log, selects the present. The promise
// resolves when the page shows the state at that time.
export function selectTime(ms, options) {
  navigate({ at: formatLinkTime(ms) }, options);
  return new Promise((resolve) => {
    waitingForSnapshot.push(resolve);
  });
}

// Return the state at the selected time. While that state loads, return the previous state, so that
// the page does not flicker. Return null if there is nothing to show.
export function getSnapshot() {
  if (!live.snapshot || listTypedTimes().length) return null;
  const parameters = getTimeParameters();
  const { data, error, isCurrent } = parameters.at
    ? lookUpSnapshot(parameters, getRevision())
    : { data: live.snapshot, error: "", isCurrent: true };
  snapshotError = error;
  // While the user drags the timeline, responses are outdated on arrival but still worth showing.
  if (isCurrent || (data && shownSnapshot && !seenSnapshots.has(data))) shownSnapshot = data;
  if (data) seenSnapshots.add(data);
  if (isCurrent) waitingForSnapshot.splice(0).forEach((resolve) => resolve());
  return shownSnapshot;
}
