// Sentences from the server, such as the reason why a pod is pending.
import { html } from "../lit-html.js";
import { capitalize } from "../format/text.js";
import { localizeTimes } from "../format/times.js";

// Render the commands in `text`, which backticks enclose, as code.
export function renderCommands(text, renderProse = (prose) => prose) {
  return text.split(/`([^`]+)`/)
    .map((part, index) => (index % 2 ? html`<code>${part}</code>` : renderProse(part)));
}

// Render a sentence with its commands as code, and its times in the user's time zone.
export const renderSentence = (text) => renderCommands(text, localizeTimes);

// Render a pod's reason so that its lines do not break at the hyphen of a name such as "gpu-a100".
export function renderPodReason(text) {
  return renderCommands(capitalize(text), (prose) => localizeTimes(prose).split(/(\s+)/)
    .map((word) => (word.includes("-") ? html`<span class="word">${word}</span>` : word)));
}
