// The evidence in the pod details: each cluster's verdict, and the pod's events.
import { html, nothing } from "../../lit-html.js";
import { renderIcon } from "../../components/icons.js";
import { renderSentence } from "../../components/sentence.js";
import { hasUnreadEvents, renderUnreadEvents } from "../../components/unread-events.js";
import { getLogEnd } from "../../core/live.js";
import { redraw } from "../../core/redraw.js";
import { route } from "../../core/router.js";
import { requestEvidence } from "../../core/selected-pod.js";
import { getSelectedTime, linkToTime } from "../../core/selected-time.js";
import { formatCount, formatRequests } from "../../format/amounts.js";
import { formatDuration, formatTime } from "../../format/times.js";

// A longer list of verdicts is shortened until the user asks for all of it.
const MAX_VERDICTS = 6;
// The text and the tone of each kind of verdict. Waiting helps only with the tone `pending`.
const RESULTS = {
  Chosen: ["Chosen", "good"],
  Fits: ["Fits", "good"],
  Reserved: ["Reserved", "pending"],
  Full: ["Full", "pending"],
  OverLimit: ["Over limit", "pending"],
  Unavailable: ["Unavailable", "bad"],
  Excluded: ["Excluded", "neutral"],
  TooSmall: ["Too small", "neutral"],
};

// The link parameter of the pod whose verdicts are all shown.
let expandedPod = "";

function renderTimeLink(time) {
  const ms = Date.parse(time);
  return html`<a class="numeric" href=${linkToTime(ms)} title="Go to this time"
    >${formatTime(ms, getSelectedTime() ?? getLogEnd())}</a>`;
}

function describeBooking({ namespace, name, decision, requests, node }) {
  const claim = decision ? "was assigned" : "is ahead in the queue with";
  return html`<bdi>${namespace}/${name}</bdi> ${claim} ${formatRequests(requests)} on
    <bdi>${node}</bdi>`;
}

function renderVerdict(verdict, hasEvidence) {
  const [label, tone] = RESULTS[verdict.result] ?? [];
  const reasons = [
    ...verdict.bookings.map(describeBooking),
    ...verdict.behind.map(({ time, text }) => (
      html`${renderTimeLink(time)} ${renderSentence(text)}`
    )),
  ];
  if (!hasEvidence) reasons.push("Reading the event log…");
  else if (hasUnreadEvents(0)) reasons.push(renderUnreadEvents(0));
  return html`<li><details @toggle=${({ target }) => target.open && requestEvidence()}>
    <summary>
      ${renderIcon("chevron-right")}
      <strong>${verdict.cluster}</strong>
      ${label ? html`<span class="badge tone-${tone}">${label}</span>` : nothing}
      <span class="verdict-text">
        ${renderSentence(verdict.text)}
        ${verdict.chosen_because ? ` (chosen: ${verdict.chosen_because})` : ""}
      </span>
    </summary>
    <ul class="verdict-evidence">
      ${(reasons.length ? reasons : ["No further details."]).map((item) => html`<li>${item}</li>`)}
    </ul>
  </details></li>`;
}

// Return the verdicts on a pending pod with the most promising cluster first, or else the verdicts
// of the last decision with the chosen cluster first.
function listVerdicts({ answer, verdicts, decided }) {
  if (!verdicts.length) {
    return (decided?.verdicts ?? [])
      .map((verdict) => ({ ...verdict, result: verdict.chosen && "Chosen" }))
      .sort((first, second) => second.chosen - first.chosen);
  }
  const ranked = new Map(answer.clusters.map((row, rank) => [row.cluster, { ...row, rank }]));
  return verdicts
    .map((verdict) => ({ rank: ranked.size, ...verdict, ...ranked.get(verdict.cluster) }))
    .sort((first, second) => first.rank - second.rank);
}

function toggleAllVerdicts() {
  expandedPod = expandedPod === route.pod ? "" : route.pod;
  redraw();
}

export function renderVerdicts(explanation, hasEvidence) {
  const verdicts = listVerdicts(explanation);
  if (!verdicts.length) return nothing;
  const isExpanded = expandedPod === route.pod;
  const shown = isExpanded ? verdicts : verdicts.slice(0, MAX_VERDICTS);
  const { decided } = explanation;
  return html`<section aria-label="Verdicts">
    <h3>Verdict of each cluster</h3>
    ${explanation.verdicts.length ? nothing : html`<p class="muted">
      At ${renderTimeLink(decided.time)}, when mcs last decided about this pod:
    </p>`}
    <ul class="verdicts">${shown.map((verdict) => renderVerdict(verdict, hasEvidence))}</ul>
    ${verdicts.length > MAX_VERDICTS ? html`
      <button type="button" class="button" aria-expanded=${isExpanded} @click=${toggleAllVerdicts}>
        Show ${isExpanded ? "fewer clusters" : `all ${formatCount(verdicts.length, "cluster")}`}
      </button>` : nothing}
  </section>`;
}

// Remove the pod's name from the text of an event, because the heading already shows it.
function removePodName(text, { namespace, name }) {
  const fullName = `${namespace}/${name} `;
  const index = text.indexOf(fullName);
  if (index < 0 || text.slice(0, index).endsWith("of ")) return text;
  return text.slice(0, index) + text.slice(index + fullName.length);
}

// Render the events of a pod, which was created at the Unix time `createdMs`.
export function renderPodEvents(pod, events, createdMs) {
  const selectedMs = getSelectedTime() ?? Infinity;
  const renderEvent = ({ time, text }, index) => {
    const delayMs = index ? Date.parse(time) - Date.parse(events[index - 1].time) : 0;
    const delay = html`<small class="muted">${formatDuration(delayMs)} later</small>`;
    return html`<li class=${Date.parse(time) > selectedMs ? "later" : nothing}>
      <span>${renderTimeLink(time)} ${delayMs >= 1000 ? delay : nothing}</span>
      <span>${renderSentence(removePodName(text, pod))}</span>
    </li>`;
  };
  const hasLaterEvents = Date.parse(events.at(-1)?.time) > selectedMs;
  return html`<section aria-label="Events">
    <h3>Events</h3>
    ${hasUnreadEvents(createdMs) ? renderUnreadEvents(createdMs) : nothing}
    ${hasLaterEvents ? html`
      <p class="muted">Hollow dots mark events after the selected time.</p>` : nothing}
    <ol class="pod-events">${events.map(renderEvent)}</ol>
  </section>`;
}
