// The details of the selected pod: first its status and the reason for it, and then the evidence.
import { html, nothing } from "../lit-html.js";
import { renderIcon } from "../components/icons.js";
import { renderError, renderFacts, renderLoading } from "../components/page.js";
import { renderSentence } from "../components/sentence.js";
import { getPodTone, renderPodStatus, renderStatus } from "../components/status.js";
import { hasUnreadEvents } from "../components/unread-events.js";
import { createLookup } from "../core/api.js";
import { getLogEnd } from "../core/live.js";
import { redraw } from "../core/redraw.js";
import { linkToCluster, linkToNode, linkToPods, linkToView } from "../core/router.js";
import { explainSelectedPod, listPodEvents } from "../core/selected-pod.js";
import { getSelectedTime, getTimeParameters, linkToTime } from "../core/selected-time.js";
import { formatRequests } from "../format/amounts.js";
import { formatAge, formatTime, formatTimestamp, localizeTimes } from "../format/times.js";
import { renderPodEvents, renderVerdicts } from "./pod-details/evidence.js";

// Only valid Kubernetes names are put into a command that the user may copy to a shell.
const VALID_NAME = /^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$/;
// With one of these verdicts, a pending pod can start without anybody's help.
const HOPEFUL_RESULTS = ["Fits", "Reserved", "Full", "OverLimit"];
const FORECAST_INTERVAL_MS = 60000;
const COPIED_NOTICE_MS = 2000;

const lookUpForecasts = createLookup("forecast");
let copiedCommand = "";

// Return the expected start of a pod that is pending in the present, or "".
function describeForecast({ uid, verdicts, answer }) {
  const canStart = answer.clusters.some(({ result }) => HOPEFUL_RESULTS.includes(result));
  if (getTimeParameters().at || !verdicts.length || !canStart) return "";
  const { data } = lookUpForecasts({ uid }, Math.floor(getLogEnd() / FORECAST_INTERVAL_MS));
  if (!data || !Object.hasOwn(data.pods, uid)) return "";
  if (!data.pods[uid]) return `No forecast: ${data.unknown.split(": ").at(-1)}.`;
  return `It ${data.pods[uid]} (forecast made at ${formatTime(data.time_ms)}).`;
}

function renderAnswer(explanation) {
  const { summary, details } = explanation.answer;
  const sentences = [...details, describeForecast(explanation)].filter(Boolean);
  return html`<div class="answer tone-${getPodTone(explanation.answer)}">
    <p class="answer-summary">${renderSentence(summary)}</p>
    ${sentences.map((sentence) => html`<p>${renderSentence(sentence)}</p>`)}
  </div>`;
}

const renderClaim = ({ namespace, name, cluster, status }) => html`<div>
  <a href=${linkToView("clusters", { claim: `${namespace}/${name}` })}>${name}</a>
  ${cluster ? html`in <bdi>${cluster}</bdi>` : nothing} ${renderStatus(status)}
</div>`;

function renderPodFacts({ answer, time }) {
  const { source, namespace, workload, cluster, node, created } = answer;
  const renderLink = (text, href) => text && html`<a href=${href}>${text}</a>`;
  const age = formatAge(created, Date.parse(time));
  return renderFacts([
    ["Cluster", renderLink(cluster, linkToCluster(cluster))],
    ["Node", renderLink(node, linkToNode(cluster, node))],
    ["Requests", formatRequests(answer.requests) || "None"],
    ["Restarts", answer.restarts || null],
    ["Claims", answer.claims.length ? answer.claims.map(renderClaim) : null],
    ["Workload", renderLink(workload, linkToPods({ source, namespace, workload }))],
    ["Namespace", renderLink(namespace, linkToPods({ source, namespace }))],
    ["Source", renderLink(source, linkToCluster(source))],
    ["Created", age && html`${formatTimestamp(Date.parse(created))}
      <span class="muted pod-age">age ${age}</span>`],
  ]);
}

const renderAdvice = (advice) => html`<section aria-label="What you can do">
  <h3>What you can do</h3>
  <ul class="pod-advice">${advice.map((item) => html`<li>${renderSentence(item)}</li>`)}</ul>
</section>`;

async function copyCommand(element, command) {
  // Select the text, so that the user can copy it manually if the browser denies clipboard access.
  getSelection().selectAllChildren(element);
  try {
    await navigator.clipboard.writeText(command);
  } catch {
    return;
  }
  copiedCommand = command;
  redraw();
  setTimeout(() => {
    copiedCommand = "";
    redraw();
  }, COPIED_NOTICE_MS);
}

// The web UI reads only the event log. Container logs are in the cluster, so show the command that
// prints them.
function renderLogsCommand({ source, namespace, name }) {
  if (!VALID_NAME.test(namespace) || !VALID_NAME.test(name)) return nothing;
  const command = `kubectl logs -n ${namespace} ${name}`;
  const isCopied = copiedCommand === command;
  return html`<section aria-label="Container logs">
    <h3>Container logs</h3>
    <p class="muted">Run this command against the cluster <bdi>${source}</bdi>:</p>
    <div class="pod-command">
      <code>${command}</code>
      <button type="button" class="button"
        @click=${(event) => copyCommand(event.currentTarget.previousElementSibling, command)}>
        ${renderIcon(isCopied ? "check" : "copy")}${isCopied ? "Copied" : "Copy"}
      </button>
    </div>
  </section>`;
}

function renderExplanation({ explanation, error, hasEvidence }, events) {
  const createdMs = events.length ? Date.parse(events[0].time) : 0;
  // If older events are unread, the first event can be much later than the pod's creation.
  const isFirstEvent = !hasUnreadEvents(Date.parse(explanation?.answer.created));
  if (isFirstEvent && createdMs > (getSelectedTime() ?? Infinity)) {
    return html`<div class="answer tone-neutral">
      <p class="answer-summary">The pod did not exist yet at the selected time.</p>
      <p><a href=${linkToTime(createdMs)}>Go to its creation</a></p>
    </div>`;
  }
  if (!explanation) return error ? renderError(localizeTimes(error)) : renderLoading();
  const { advice } = explanation.answer;
  return html`
    ${renderAnswer(explanation)}
    ${renderPodFacts(explanation)}
    ${advice.length ? renderAdvice(advice) : nothing}
    ${renderVerdicts(explanation, hasEvidence)}`;
}

export function renderPodDetails(pod) {
  const [lookup, events] = [explainSelectedPod(), listPodEvents()];
  const answer = lookup.explanation?.answer;
  const createdMs = Date.parse(answer?.created);
  const hasEvents = events.length > 0 || hasUnreadEvents(createdMs);
  return html`<div class="pod-details stack">
    <div class="pod-heading">
      <p class="muted small">Pod in <bdi>${pod.namespace}</bdi></p>
      <div class="page-title"><h2>${pod.name}</h2>${answer ? renderPodStatus(answer) : nothing}</div>
    </div>
    ${renderExplanation(lookup, events)}
    ${hasEvents ? [renderPodEvents(pod, events, createdMs), renderLogsCommand(pod)] : nothing}
  </div>`;
}
