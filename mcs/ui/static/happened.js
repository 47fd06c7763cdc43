// The list of notable events around the selected time.
import { html, nothing } from "./lit-html.js";
import { getLogEnd, getView, getViewAt, model } from "./model.js";
import { describeEvent, listNotableEvents } from "./moments.js";
import { goToTime } from "./player.js";
import { countPlaced, countWaiting, formatCores, formatDuration, formatNumber, formatTime, sum } from "./words.js";

// The numbers of events to list before and after the selected time.
const [BEFORE, AFTER] = [7, 3];

// Return the numbers of cores, running pods and waiting pods, limited to the selected cluster if
// there is one.
function countResources(picture) {
  const clusters = picture ? picture.clusters.filter((each) => !model.clusterFilter || each.name === model.clusterFilter) : [];
  const waiting = picture && !model.clusterFilter ? [["waiting", formatNumber(countWaiting(picture))]] : [];
  return new Map([["cores", formatCores(sum(clusters.map((each) => each.whole)))], ["pods", formatNumber(sum(clusters.map(countPlaced)))], ...waiting]);
}

// Render how these numbers changed between a cluster event and the selected time.
function renderChanges(mark) {
  const picture = getViewAt(mark.from - 1);
  if (picture === undefined) return nothing;
  const before = countResources(picture);
  const differences = [...countResources(getView())].filter(([name, now]) => now !== (before.get(name) || "0"));
  return html`<p>Since then: ${differences.length ? differences.map(([name, now]) => `${name} ${before.get(name) || 0} → ${now}`).join(", ") : "no change"}</p>`;
}

export function renderNotableEvents() {
  const [all, at] = [listNotableEvents(), model.at ?? getLogEnd()];
  const next = all.findIndex((each) => each.ms > at);
  const here = next < 0 ? all.length : next;
  const listed = all.slice(Math.max(0, here - BEFORE), here + AFTER);
  const mark = all.slice(0, here).filter((each) => each.clusters).pop();
  return html`<section aria-label="What happened"><h2>What happened${model.clusterFilter ? html` to <bdi>${model.clusterFilter}</bdi>` : nothing}</h2>
    ${listed.length ? html`<ol>${listed.map((each) => html`<li class=${each.ms > at ? "later" : ""}><button @click=${() => goToTime(each.ms)}>${formatTime(each.ms, at)}</button>
      ${describeEvent(each)}${each.until && each.until <= at ? `, for ${formatDuration(each.until - each.ms)}` : ""}${each === mark ? renderChanges(each) : nothing}</li>`)}</ol>` : html`<p>Nothing yet.</p>`}
  </section>`;
}
