// Kubernetes labels.
import { html } from "../lit-html.js";

// Render the labels of a cluster or node. Return null if there are none.
export function renderLabels(labels) {
  const entries = Object.entries(labels);
  if (!entries.length) return null;
  return html`<ul class="labels">
    ${entries.map(([key, value]) => html`<li><code>${value ? `${key}=${value}` : key}</code></li>`)}
  </ul>`;
}
