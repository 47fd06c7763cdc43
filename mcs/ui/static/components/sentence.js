// Sentences from the server, such as the reason why a pod is pending.
import { html } from "../lit-html.js";
import { capitalize } from "../format/text.js";
import { localizeTimes } from "../format/times.js";

// Render a sentence so that its lines do not break at the hyphen of a name such as "gpu-a100".
export function renderSentence(text) {
  return capitalize(localizeTimes(text)).split(/(\s+)/).map((word) => (
    word.includes("-") ? html`<span class="word">${word}</span>` : word
  ));
}
