// The story of the chosen pod: how it stands, each cluster's verdict with its reasons, and what happened.
import { html, nothing } from "./lit-html.js";
import { choose, forecasts, id, model, showBehind } from "./model.js";
import { go } from "./player.js";
import { cores, lasted, time } from "./words.js";

const NAME = /^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$/; // as Kubernetes has them: no other text gets into a command

// Open the story of a pod, and read on there.
export function open(pod) {
  choose(pod);
  document.querySelector("aside h2").focus();
}

function close() {
  const key = CSS.escape(id(model.pod));
  choose(null);
  (document.querySelector(`[data-key="${key}"]`) || document.querySelector("main h2")).focus();
}

const booked = (each) => html`<li><bdi>${each.namespace}/${each.name}</bdi> ${each.decision ? "got" : "goes first:"} ${
  cores(each.requests.cpu || 0)} cores on <bdi>${each.node}</bdi></li>`;

// A verdict opens: whose pods keep the room, and the events that tell the numbers.
const verdict = (each) => html`<li class=${each.chosen ? "chosen" : ""}><details @toggle=${(event) => event.target.open && showBehind()}>
  <summary><strong>${each.cluster}</strong> ${each.text}${each.chosen ? " (chosen)" : ""}</summary>
  <ul>${each.bookings.map(booked)}${each.behind.map((line) => html`<li><button @click=${() => go(Date.parse(line.time))}>${time(Date.parse(line.time), model.at ?? Date.now())}</button> ${line.text}</li>`)}
  ${each.bookings.length + each.behind.length ? nothing : html`<li>Nothing else was known.</li>`}</ul></details></li>`;

// An event without the name of the pod, which stands above it.
function plain(text, { namespace, name }) {
  const own = `${namespace}/${name} `;
  const at = text.indexOf(own);
  return at < 0 || text.slice(0, at).endsWith("of ") ? text : text.slice(0, at) + text.slice(at + own.length);
}

function event(each, before, at) {
  const ms = Date.parse(each.time);
  const later = before && ms - Date.parse(before.time) >= 1000 ? html` <small>${lasted(ms - Date.parse(before.time))} later</small>` : nothing;
  return html`<li class=${ms > at ? "later" : ""}><button @click=${() => go(ms)}>${time(ms, Math.min(at, Date.now()))}</button>${later} ${plain(each.text, model.pod)}</li>`;
}

function expected(uid) {
  const { pods, unknown, time_ms: ms } = forecasts();
  return uid in pods ? html`<p>${pods[uid] || unknown} <small>(forecast of ${time(ms)})</small></p>` : nothing;
}

function told(found) {
  const now = { text: model.at === null ? "Now" : "Then", verdicts: found.verdicts };
  const decided = found.verdicts.length ? now : found.decided;
  return html`<p class="standing">${found.standing}</p>
    ${model.at === null && found.verdicts.length ? expected(found.uid) : nothing}
    ${decided ? html`<p>${decided.text}:</p><ul class="verdicts">${decided.verdicts.map(verdict)}</ul>` : nothing}`;
}

async function copy(event) {
  const { target } = event;
  const text = target.previousElementSibling;
  getSelection().selectAllChildren(text); // by hand, if the browser refuses
  await navigator.clipboard?.writeText(text.textContent).then(() => { target.textContent = "copied"; }, () => {});
}

// The page reads the log of events only. The pod's own output is in its cluster, so this is how to get it.
const output = ({ source, namespace, name }) => (NAME.test(namespace) && NAME.test(name)
  ? html`<h3>Its output</h3><p>With access to ${source}:</p><div class="command"><code>kubectl logs -n ${namespace} ${name}</code><button @click=${copy}>copy</button></div>` : nothing);

export function story() {
  if (!model.pod) return nothing;
  const { namespace, name } = model.pod;
  const [found, at] = [model.story, model.at ?? Infinity];
  const events = model.events.length ? model.events : (found && found.events) || [];
  const unborn = events.length && Date.parse(events[0].time) > at;
  return html`<aside aria-label="Pod" @keydown=${(pressed) => { if (pressed.key === "Escape") close(); }}>
    <button class="close" aria-label="Close" @click=${close}>×</button>
    <h2 tabindex="-1">${namespace}/${name}</h2>
    ${unborn ? html`<p class="standing">It did not exist yet.</p>`
      : found ? (found.error ? html`<p class="standing">${found.error}</p>` : told(found)) : html`<p>Reading the log …</p>`}
    ${events.length ? html`<h3>What happened</h3><ol>${events.map((each, place) => event(each, events[place - 1], at))}</ol>${output(model.pod)}` : nothing}
  </aside>`;
}
