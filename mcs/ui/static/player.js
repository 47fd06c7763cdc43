// Moves through time: plays the past, and jumps to what happened.
import { moments } from "./moments.js";
import { begin, end, jumpTo, model, show } from "./model.js";

const STEP_MS = 250; // between two moments while playing
const WHOLE_MS = 30000; // in which the drawn part of the past is played, unless somebody chose a speed
export const player = { speed: 0, playing: false };

// As many times as fast as it was.
export function speed() {
  if (player.speed) return player.speed;
  const fit = Math.max(1, Math.min(model.span, end() - begin()) / WHOLE_MS);
  return Number(fit.toPrecision(1));
}

// Go to a moment by hand; from the end on, it is the present.
export function go(ms) {
  player.playing = false;
  return show(ms === null || ms >= end() ? null : Math.max(ms, begin()));
}

// To the next or the last thing that happened: to the chosen pod, cluster or namespace, else to the federation.
export async function jump(forward) {
  player.playing = false;
  if (!model.pod && (model.only || model.space)) return jumpTo(forward);
  const at = model.at ?? Infinity;
  const times = model.pod ? model.events.map((each) => Date.parse(each.time)) : moments().map((each) => each.ms);
  const found = times.filter((each) => (forward ? each > at : each < at));
  if (found.length) return show(forward ? Math.min(...found) : Math.max(...found));
  return forward && show(null);
}

export function play() {
  player.playing = !player.playing;
  if (player.playing && model.at === null) show(model.span < Infinity ? Math.max(model.left, begin()) : begin());
  model.draw();
}

let ready = true;
setInterval(async () => {
  if (!player.playing || !ready) return;
  ready = false;
  const next = model.at + STEP_MS * speed();
  await (next < end() ? show(next) : go(null));
  ready = true;
}, STEP_MS);
