// Navigation in time: playback, and jumps between events.
import { listNotableEvents } from "./moments.js";
import { getLogEnd, getLogStart, jumpTo, model, showTime } from "./model.js";

// The interval between playback steps.
const STEP_MS = 250;
// The time in which the visible range is played at the default speed.
const PLAYBACK_MS = 30000;
export const player = { speed: 0, playing: false };

// Return the playback speed as a multiple of real time.
export function getSpeed() {
  if (player.speed) return player.speed;
  const fit = Math.max(1, Math.min(model.span, getLogEnd() - getLogStart()) / PLAYBACK_MS);
  return Number(fit.toPrecision(1));
}

// Stop the playback and go to a point in time. A time at or after the end of the log selects the
// present.
export function goToTime(ms) {
  player.playing = false;
  return showTime(ms === null || ms >= getLogEnd() ? null : Math.max(ms, getLogStart()));
}

// Jump to the next or previous event of the selected pod, cluster or namespace, or else of the
// federation.
export async function jump(forward) {
  player.playing = false;
  if (!model.pod && (model.clusterFilter || model.namespaceFilter)) return jumpTo(forward);
  const at = model.at ?? Infinity;
  const times = model.pod ? model.events.map((each) => Date.parse(each.time)) : listNotableEvents().map((each) => each.ms);
  const candidates = times.filter((each) => (forward ? each > at : each < at));
  if (candidates.length) return showTime(forward ? Math.min(...candidates) : Math.max(...candidates));
  return forward && showTime(null);
}

export function togglePlayback() {
  player.playing = !player.playing;
  if (player.playing && model.at === null) showTime(model.span < Infinity ? Math.max(model.left, getLogStart()) : getLogStart());
  model.draw();
}

let ready = true;
setInterval(async () => {
  if (!player.playing || !ready) return;
  ready = false;
  const next = model.at + STEP_MS * getSpeed();
  await (next < getLogEnd() ? showTime(next) : goToTime(null));
  ready = true;
}, STEP_MS);
