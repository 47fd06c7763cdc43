// A text field for a time. It accepts the same values as the option --at, and reads clock times in
// the chosen time zone.
import { html } from "../lit-html.js";
import { fetchJson } from "../core/api.js";
import { getLogEnd } from "../core/live.js";
import { getTimeZone } from "../core/preferences.js";
import { redraw } from "../core/redraw.js";
import { onRouteChange } from "../core/router.js";
import { formatDate, formatTime, getZoneOffsetMinutes } from "../format/times.js";

const EXAMPLES = "Type a time, such as 10m ago, 01:53, 2026-12-26 01:53 or dec:45";

// The text that a field shows instead of its time, by the label of the field. A draft is
// {text, isEdited, isSubmitted, error}. It keeps live updates from overwriting what the user types.
const drafts = new Map();

export const formatFieldTime = (ms) => `${formatDate(ms)} ${formatTime(ms)}`;

// Return the reason why the text in a field was rejected, or "".
export const getFieldError = (label) => drafts.get(label)?.error ?? "";

function setDraft(label, draft) {
  if (draft) drafts.set(label, draft);
  else drafts.delete(label);
  redraw();
}

async function submit(label, onTime) {
  const draft = drafts.get(label);
  if (!draft?.isEdited || draft.isSubmitted) return;
  draft.isSubmitted = true;
  try {
    const zone = { tz: getTimeZone(), offset: getZoneOffsetMinutes(getLogEnd()) };
    const time = await fetchJson("time", { text: draft.text.trim(), ...zone });
    if (drafts.get(label) !== draft) return;
    onTime(time.is_now ? null : time.time_ms, draft.text.trim());
    setDraft(label, null);
  } catch (error) {
    Object.assign(draft, { error: error.message, isSubmitted: false });
    redraw();
  }
}

// Render the field, which shows `text`. `onTime` receives the typed time in Unix ms, or null for
// "now" and for an empty field, and the typed text. It can throw an error to reject the time.
export function renderTimeField({ label, text, onTime }) {
  const handleKey = (event) => {
    if (event.key === "Enter") submit(label, onTime);
    else if (event.key === "Escape" && drafts.get(label)?.isEdited) setDraft(label, null);
    else return;
    event.preventDefault();
  };
  const handleFocus = ({ target }) => {
    if (!drafts.has(label)) drafts.set(label, { text: target.value });
    target.select();
  };
  const handleBlur = () => {
    const draft = drafts.get(label);
    if (draft?.isEdited && !draft.error) submit(label, onTime);
    else setDraft(label, null);
  };
  return html`<input class="time-field" aria-label=${label} title=${EXAMPLES} autocomplete="off"
    autocapitalize="off" spellcheck="false" enterkeyhint="go" maxlength="200"
    aria-invalid=${Boolean(getFieldError(label))} .value=${drafts.get(label)?.text ?? text}
    @input=${({ target }) => setDraft(label, { text: target.value, isEdited: true })}
    @keydown=${handleKey} @focus=${handleFocus} @blur=${handleBlur}>`;
}

// After the user has selected something else, an old draft would hide the field's new time.
onRouteChange(() => {
  for (const [label, draft] of drafts) {
    const isTyping = draft.isEdited && document.activeElement?.ariaLabel === label;
    if (!isTyping && !draft.isSubmitted) drafts.delete(label);
  }
});
