// The header, which has the search and tells the user how current the data on the page is.
import { html, nothing } from "../lit-html.js";
import { renderIcon } from "../components/icons.js";
import { getLogEnd, live } from "../core/live.js";
import { getTheme, toggleTheme } from "../core/preferences.js";
import { getSelectedTime, getTimeError } from "../core/selected-time.js";
import { formatPercent } from "../format/amounts.js";
import { formatTimestamp } from "../format/times.js";
import { openHelp } from "./help.js";
import { renderSearch } from "./search.js";

const STALE_DATA = "The page shows the last known state.";

function getFreshness() {
  if (!live.isConnected || live.logProblem) {
    return { label: "Disconnected", tone: "bad", hint: STALE_DATA };
  }
  if (!live.snapshot) return { label: "Connecting", tone: "neutral" };
  if (getSelectedTime() !== null) {
    return { label: "Past", tone: "past", hint: "The page shows the state at this time." };
  }
  if (live.isLive) return { label: "Live", tone: "good", hint: "The page updates by itself." };
  return { label: "End of log", tone: "neutral", hint: "No events have arrived since this time." };
}

function renderFreshness() {
  const { label, tone, hint } = getFreshness();
  const ms = getSelectedTime() ?? getLogEnd();
  return html`<div class="freshness" title=${hint ?? nothing}>
    <span class="badge tone-${tone}" aria-live="polite">${label}</span>
    ${ms ? html`<time>${formatTimestamp(ms)}</time>` : nothing}
  </div>`;
}

export function renderHeader(snapshot) {
  const isDark = getTheme() === "dark";
  const themeLabel = `Switch to the ${isDark ? "light" : "dark"} theme`;
  return html`<div class="top-bar-row">
    ${renderSearch(snapshot)}
    ${renderFreshness()}
    <button type="button" class="button quiet icon-only" aria-label=${themeLabel}
      title=${themeLabel} @click=${toggleTheme}>${renderIcon(isDark ? "sun" : "moon")}</button>
    <button type="button" class="button quiet icon-only" aria-label="Help" title="Help"
      @click=${openHelp}>${renderIcon("help")}</button>
  </div>`;
}

function getNotice() {
  if (live.refusal) return { tone: "bad", text: live.refusal };
  if (!live.isConnected) {
    const text = `mcs ui is not responding. Start it again. ${live.snapshot ? STALE_DATA : ""}`;
    return { tone: "bad", text };
  }
  if (live.logProblem) return { tone: "bad", text: `${live.logProblem}. ${STALE_DATA}` };
  if (getTimeError()) return { tone: "bad", text: getTimeError() };
  if (live.snapshot && live.fractionRead < 1) {
    return { tone: "neutral", text: `Reading the event log: ${formatPercent(live.fractionRead)}` };
  }
  return { tone: "neutral", text: "" };
}

// The element exists even without a notice, because screen readers announce only its changes.
export function renderBanner() {
  const { tone, text } = getNotice();
  return html`<p class="banner tone-${tone}" role="status">${text || nothing}</p>`;
}
