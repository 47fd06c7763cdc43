// Status badges. A color always stands for a status, and this module decides which.
import { html } from "../lit-html.js";

const TONES = new Map([
  ["Running", "good"],
  ["Ready", "good"],
  ["Remote", "good"],
  ["Local", "good"],
  ["Held", "starting"],
  ["Starting", "starting"],
  ["Pending", "pending"],
  ["SchedulingGated", "pending"],
  ["SchedulingDisabled", "pending"],
  ["Cordoned", "pending"],
  ["Removing", "pending"],
  ["Failed", "bad"],
  ["Lost", "bad"],
  ["NotReady", "bad"],
  ["Unknown", "bad"],
  ["Unusable", "bad"],
  ["VolumeMissing", "bad"],
  ["ClusterLost", "bad"],
  ["ClusterRemoved", "bad"],
]);

// Return the tone of a status. The class `tone-NAME` applies it.
export const getTone = (status) => TONES.get(status) ?? "neutral";

export function renderStatus(status, text = status) {
  return html`<span class="badge tone-${getTone(status)}">${text}</span>`;
}
