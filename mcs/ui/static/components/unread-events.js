// The note that the server has not read older events, with a button that makes it read them.
import { html } from "../lit-html.js";
import { fetchJson, toTimestamp } from "../core/api.js";
import { getLogEnd, live } from "../core/live.js";
import { getLogStart } from "../core/log-timeline.js";
import { formatTime } from "../format/times.js";

// A request for the timeline makes the server read that period. The header shows the progress and
// any failure, and the views reload their data afterwards.
function readEventsSince(ms) {
  fetchJson("line", { from: toTimestamp(Math.max(ms, getLogStart())) }).catch(() => null);
}

// Return whether the server has not read all events since a time in Unix ms.
export const hasUnreadEvents = (sinceMs) => live.readSinceMs > sinceMs;

export const renderUnreadEvents = (sinceMs) => html`<p class="muted">
  Events before ${formatTime(live.readSinceMs, getLogEnd())} are not loaded.
  <button type="button" class="button" ?disabled=${live.fractionRead < 1}
    @click=${() => readEventsSince(sinceMs)}>Load older events</button>
</p>`;
