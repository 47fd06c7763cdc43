// Movement through time: playback, and jumps to the previous or next event.
import { fetchJson, toTimestamp } from "../core/api.js";
import { getLogEnd } from "../core/live.js";
import { listNotableEvents } from "../core/notable-events.js";
import { redraw } from "../core/redraw.js";
import { getSelectedPod, onRouteChange, route } from "../core/router.js";
import { listPodEvents } from "../core/selected-pod.js";
import { getSelectedTime } from "../core/selected-time.js";
import { getDetailedTimeline, getVisibleRange, moveToTime } from "./visible-range.js";

const STEP_MS = 250;
// At the default speed, the visible range is played in about this time.
const DEFAULT_DURATION_MS = 30000;
// Equal changes of several clusters are one event if they lie within this fraction of the range.
const MERGE_FRACTION = 0.01;

// The running playback as {ms}, where `ms` is the time that it has selected last, or null.
let playback = null;
let chosenSpeed = 0;
// The time and the description of the event to which the user has last jumped.
let lastJump = null;

export const isPlaying = () => playback !== null;

// Return the speed of the playback, as a multiple of real time.
export function getSpeed() {
  const { from, to } = getVisibleRange();
  return chosenSpeed || Number(Math.max(1, (to - from) / DEFAULT_DURATION_MS).toPrecision(1));
}

// Set the speed. Any value that is not a positive number restores the default.
export function setSpeed(speed) {
  chosenSpeed = speed > 0 ? speed : 0;
  redraw();
}

function stop() {
  playback = null;
  redraw();
}

async function play() {
  const run = { ms: getSelectedTime() ?? getVisibleRange().from };
  playback = run;
  // Only the first step adds an entry to the browser's history.
  for (let replace = false; playback === run; replace = true) {
    const pause = new Promise((resolve) => { setTimeout(resolve, STEP_MS); });
    await Promise.all([moveToTime(run.ms, { replace }), pause]);
    if (playback === run && getSelectedTime() === null) stop();
    run.ms += Math.ceil(STEP_MS * getSpeed());
  }
}

export const togglePlayback = () => (playback ? stop() : play());

// Any other selection of a time, such as a link or the Back button, ends the playback.
onRouteChange(() => {
  if (playback && getSelectedTime() !== playback.ms) stop();
});

// Return the notable events of the federation, or of the cluster that the view shows.
export function listTimelineEvents() {
  const { from, to } = getVisibleRange();
  const mergeMs = Math.max(1000, (to - from) * MERGE_FRACTION);
  return listNotableEvents(getDetailedTimeline(), { cluster: route.cluster, mergeMs });
}

// Return the parameters for the decisions about the view's cluster or namespace, if it has one.
function getDecisionScope() {
  if (route.cluster) return { cluster: route.cluster };
  return route.source && route.namespace && { namespace: `${route.source}/${route.namespace}` };
}

// Name the events between which `jump` moves.
export function describeJumpTargets() {
  if (getSelectedPod()) return "event of this pod";
  if (!getDecisionScope()) return "event";
  return `decision about this ${route.cluster ? "cluster" : "namespace"}`;
}

async function findDecision(scope, isForward) {
  const ms = getSelectedTime();
  const at = ms !== null && (isForward ? toTimestamp(ms) : new Date(ms).toISOString());
  const decision = await fetchJson("next", { ...scope, at: at || "", back: isForward ? "" : 1 });
  return decision && { ms: decision.time_ms, text: decision.text };
}

function findEvent(isForward) {
  const events = getSelectedPod()
    ? listPodEvents().map(({ time, text }) => ({ ms: Date.parse(time), text }))
    : listTimelineEvents();
  const current = getSelectedTime() ?? getLogEnd();
  if (isForward) return events.find(({ ms }) => ms > current);
  return events.findLast(({ ms }) => ms < current);
}

// Go to the next or the previous event. After the last event comes the present.
export async function jump(isForward) {
  stop();
  const scope = !getSelectedPod() && getDecisionScope();
  // The header reports a server that does not respond.
  const event = scope
    ? await findDecision(scope, isForward).catch(() => null)
    : findEvent(isForward);
  if (!event && !isForward) return;
  lastJump = event;
  moveToTime(event?.ms ?? null);
}

// Describe the event at the selected time, if the user has jumped to it.
export const describeLastJump = () => (lastJump?.ms === getSelectedTime() ? lastJump.text : "");
