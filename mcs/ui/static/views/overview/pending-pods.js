// The cards of the Overview that list the pods which are not running yet.
import { html, nothing } from "../../lit-html.js";
import { renderCard, renderEmpty } from "../../components/page.js";
import { renderPodLink } from "../../components/pod-link.js";
import { renderPodReason } from "../../components/sentence.js";
import { renderStatus } from "../../components/status.js";
import { getForecasts } from "../../core/forecasts.js";
import { linkToPods } from "../../core/router.js";
import { getSelectedTime } from "../../core/selected-time.js";
import { formatCount, formatNumber, formatRequests } from "../../format/amounts.js";
import { capitalize } from "../../format/text.js";
import { formatAge } from "../../format/times.js";

const MAX_REASONS = 5;
const MAX_PODS_PER_REASON = 4;
const MAX_STARTING_PODS = 5;
const NOT_PLACED = "Pending,SchedulingGated";

function renderPod(pod, nowMs, note) {
  return html`<li>
    <span>${renderPodLink(pod, `${pod.namespace}/${pod.name}`)}</span>
    <span class="muted small pod-age">${formatAge(pod.since, nowMs)}</span>
    ${note ? html`<span class="muted small pod-note">${note}</span>` : nothing}
  </li>`;
}

const renderMore = (count, href) => (
  count > 0 ? html`<a class="small" href=${href}>and ${formatNumber(count)} more</a>` : nothing
);

function renderReason(group, nowMs) {
  const listed = group.pods.slice(0, MAX_PODS_PER_REASON);
  const forecasts = getSelectedTime() === null ? getForecasts().pods : {};
  const requests = formatRequests(group.requests);
  return html`<li class="reason">
    <div class="reason-heading">
      <h3>${renderPodReason(group.summary)}</h3>
      ${renderStatus("Pending", formatCount(group.count, "pod"))}
    </div>
    ${requests ? html`<p class="muted small">Total requests: ${requests}</p>` : nothing}
    <ul class="pod-list">
      ${listed.map((pod) => renderPod(pod, nowMs, capitalize(forecasts[pod.uid] ?? "")))}
    </ul>
    ${renderMore(group.count - listed.length, linkToPods({ status: NOT_PLACED }))}
  </li>`;
}

export function renderPendingPods({ waiting, time_ms: nowMs }) {
  const omitted = waiting.length - MAX_REASONS;
  const href = linkToPods({ status: NOT_PLACED });
  const list = html`
    <ul class="rows">
      ${waiting.slice(0, MAX_REASONS).map((group) => renderReason(group, nowMs))}
    </ul>
    ${omitted > 0 ? html`<div class="card-footer">
      <a href=${href}>${formatCount(omitted, "more reason")}</a>
    </div>` : nothing}`;
  return renderCard({
    title: "Pending pods",
    actions: waiting.length ? html`<a href=${href}>Show all</a>` : null,
    flush: true,
    body: waiting.length ? list : renderEmpty("No pods are pending"),
  });
}

export function renderStartingPods({ moving, moving_count: count, time_ms: nowMs }) {
  if (!count) return nothing;
  const listed = moving.slice(0, MAX_STARTING_PODS);
  const describe = ({ target, problem }) => `Placed in ${target}${problem ? `: ${problem}` : ""}`;
  return renderCard({
    title: "Starting pods",
    actions: renderStatus("Starting", formatCount(count, "pod")),
    body: html`
      <ul class="pod-list">
        ${listed.map((entry) => renderPod(entry.pod, nowMs, describe(entry)))}
      </ul>
      ${renderMore(count - listed.length, linkToPods({ status: "Starting" }))}`,
  });
}
