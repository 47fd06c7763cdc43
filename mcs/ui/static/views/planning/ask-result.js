// The result of a manifest check, with one card for each pod template.
import { html, nothing } from "../../lit-html.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { renderSentence } from "../../components/sentence.js";
import { renderTable } from "../../components/table.js";
import { linkToCluster, linkToPods } from "../../core/router.js";
import { formatCount, formatNumber, sortResources, sum } from "../../format/amounts.js";
import { formatAge, formatTimestamp } from "../../format/times.js";

// The text and the tone of each answer, from the worst to the best.
const ANSWERS = new Map([
  ["never", ["Can never start", "bad"]],
  ["unknown", ["Cannot tell", "neutral"]],
  ["waits", ["Would be Pending", "pending"]],
  ["starts", ["Would start", "good"]],
  ["no-pods", ["No pods", "neutral"]],
]);
const MAX_TEMPLATES = 50;
const CLUSTERS_PER_PAGE = 10;

const VERDICT_COLUMNS = [
  {
    label: "Cluster",
    render: ({ cluster, never }) => html`<a href=${linkToCluster(cluster)}>${cluster}</a>
      <small class="ask-prospect muted">${never ? "Can never fit" : "Could fit later"}</small>`,
  },
  { label: "Verdict", prose: true, render: ({ text }) => renderSentence(text) },
];

// Render a line of the command's output as a sentence. A leading name keeps its case.
function renderLine(line) {
  const text = line.replace(/^(?!mcs )[a-z](?=[a-z]*[ :,])/, (letter) => letter.toUpperCase());
  return renderSentence(text.endsWith(".") ? text : `${text}.`);
}

function describeTemplate({ namespace, stage, pods, requests }) {
  const amounts = sortResources(Object.keys(requests)).map((name) => `${requests[name]} ${name}`);
  const each = amounts.length ? `${pods > 1 ? ", each" : ""} with ${amounts.join(", ")}` : "";
  const parts = [namespace, stage && `stage ${stage}`, pods && formatCount(pods, "pod") + each];
  return parts.filter(Boolean).join(" · ");
}

// A new pod joins the queue behind pods that may have been pending for a long time.
function renderQueue(snapshot) {
  const count = sum(snapshot.waiting.map((group) => group.count));
  if (!count) return nothing;
  const [oldest] = snapshot.waiting.flatMap((group) => group.pods.map((pod) => pod.since))
    .filter(Boolean).sort();
  const age = formatAge(oldest, snapshot.time_ms);
  return html`<p>
    <a href=${linkToPods({ status: "Pending" })}>${formatCount(count, "other pod")}</a>
    ${count === 1 ? "is" : "are"} already pending${age ? `, for up to ${age}` : ""}.
  </p>`;
}

function renderVerdicts({ name, verdicts }, index) {
  const parameter = `verdicts_${index}`;
  const rows = [...verdicts].sort((first, second) => first.never - second.never);
  // The link may still have the page number of an earlier result.
  const wanted = getPageOffset(CLUSTERS_PER_PAGE, parameter);
  const offset = wanted < rows.length ? wanted : 0;
  return html`
    ${renderTable({
      label: `Verdicts for ${name}`,
      columns: VERDICT_COLUMNS,
      rows: rows.slice(offset, offset + CLUSTERS_PER_PAGE),
    })}
    ${rows.length > CLUSTERS_PER_PAGE
      ? renderPager({ count: rows.length, pageSize: CLUSTERS_PER_PAGE, parameter })
      : nothing}`;
}

function renderTemplate(template, index, snapshot) {
  const [label, tone] = ANSWERS.get(template.answer);
  const lines = template.text.split("\n").filter(Boolean);
  // The notes are the last lines. They are the whole answer if the object creates no pods.
  const notes = lines.splice(Math.max(1, lines.length - template.notes.length)).map(renderLine);
  const [outcome, ...remarks] = lines.map(renderLine);
  return html`<article class="card">
    <div class="card-header">
      <h2>${template.name}</h2><span class="badge tone-${tone}">${label}</span>
    </div>
    <div class="card-body ask-sentences">
      <p class="muted small">${describeTemplate(template)}</p>
      <div class="answer tone-${tone}">
        <p class="answer-summary">${outcome}</p>
        ${template.answer === "waits" ? renderQueue(snapshot) : nothing}
        ${remarks.map((remark) => html`<p>${remark}</p>`)}
      </div>
      ${notes.map((note) => html`<p class="muted">${note}</p>`)}
    </div>
    ${template.verdicts.length ? renderVerdicts(template, index) : nothing}
  </article>`;
}

// Render the output of `mcs ask --output json`, with the worst answers first.
export function renderAskResult(templates, snapshot, checkedMs) {
  const order = [...ANSWERS.keys()];
  const sorted = [...templates]
    .sort((first, second) => order.indexOf(first.answer) - order.indexOf(second.answer));
  const omitted = sorted.splice(MAX_TEMPLATES).length;
  return html`
    ${sorted.map((template, index) => renderTemplate(template, index, snapshot))}
    <p class="muted small">
      Checked against the state at ${formatTimestamp(checkedMs)}.
      ${omitted ? html`${formatNumber(omitted)} further answers are no worse than these. To see
        them, use <code>mcs ask</code>.` : nothing}
    </p>`;
}
