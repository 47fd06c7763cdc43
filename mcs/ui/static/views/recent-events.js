// The card that lists the latest notable events up to the selected time.
import { html, nothing } from "../lit-html.js";
import { renderCard, renderEmpty } from "../components/page.js";
import { createLookup, toTimestamp } from "../core/api.js";
import { getLogStart, getTimeline } from "../core/log-timeline.js";
import { listNotableEvents } from "../core/notable-events.js";
import { getSelectedResource } from "../core/resources.js";
import { linkTo } from "../core/router.js";
import { linkToTime } from "../core/selected-time.js";
import { formatAmount, formatNumber, getResourceLabel, sum } from "../format/amounts.js";
import { formatTime } from "../format/times.js";

const MAX_EVENTS = 6;

const lookUpSnapshot = createLookup("moment");

// Return the figures that a change of a cluster can affect, as [label, text].
function listFigures(snapshot, resource) {
  const describeCapacity = (name) => {
    const capacity = snapshot.resources.find((summary) => summary.name === name)?.allocatable ?? 0;
    return [`${getResourceLabel(name)} capacity`, formatAmount(name, capacity)];
  };
  return [
    ...[...new Set(["cpu", resource])].map(describeCapacity),
    ["placed pods", formatNumber(sum(snapshot.clusters.map(({ row }) => row.pods)))],
    ["pending pods", formatNumber(snapshot.statuses.Pending ?? 0)],
  ];
}

// Render how the federation has changed between a cluster event and the selected time.
function renderChangesSince(event, snapshot) {
  const beforeMs = event.startMs - 1;
  if (beforeMs < getLogStart()) return nothing;
  const { data, isCurrent } = lookUpSnapshot({ at: toTimestamp(beforeMs) });
  if (!isCurrent || !data) return nothing;
  const resource = getSelectedResource(snapshot);
  const before = new Map(listFigures(data, resource));
  const changes = listFigures(snapshot, resource)
    .filter(([label, text]) => text !== before.get(label))
    .map(([label, text]) => `${label} ${before.get(label)} → ${text}`);
  if (!changes.length) return nothing;
  // A line may break between two changes, but not within a change.
  const parts = changes.map((text, index) => html`${index ? ", " : ""}<span
    class="word">${text}</span>`);
  return html`<p class="muted small">Since then: ${parts}</p>`;
}

// The server reads older events only on demand, so tell the user where the list ends.
const renderReadPart = (timeline, snapshot) => html`<span class="muted small">
  Since ${formatTime(timeline.read_since_ms, snapshot.time_ms)}.
  <a href=${linkTo({ show: "all", from: null })}>Show older</a>
</span>`;

// Render the events of the federation, or only those of `cluster`.
export function renderRecentEvents(snapshot, cluster = "") {
  const timeline = getTimeline();
  // The peak of a period must not come from samples after the selected time.
  const isEarlier = ([ms]) => ms <= snapshot.time_ms;
  const earlier = {
    samples: timeline.samples.filter(isEarlier),
    marks: timeline.marks.filter(isEarlier),
  };
  const events = listNotableEvents(earlier, { cluster }).slice(-MAX_EVENTS).reverse();
  const latestChange = cluster ? null : events.find(({ kind }) => kind === "cluster");
  const renderEvent = (event) => html`<li>
    <a class="numeric" href=${linkToTime(event.ms)} title="Show this time">
      ${formatTime(event.ms, snapshot.time_ms)}</a>
    <span class="dot tone-${event.tone}"></span>
    <div>
      <span>${event.text}</span>
      ${event === latestChange ? renderChangesSince(event, snapshot) : nothing}
    </div>
  </li>`;
  return renderCard({
    title: "Recent events",
    actions: timeline.read_since_ms ? renderReadPart(timeline, snapshot) : undefined,
    body: events.length
      ? html`<ol class="event-list">${events.map(renderEvent)}</ol>`
      : renderEmpty(timeline.read_since_ms ? "No recent events" : "No events yet"),
  });
}
