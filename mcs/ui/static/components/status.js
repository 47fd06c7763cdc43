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

// The statuses that kubectl shows for a pod whose containers fail or cannot start.
const POD_PROBLEM = /BackOff|Err|OOMKilled|Invalid|Cannot|Evicted|Exceeded|ExitCode|Signal|Unknown|OutOf/;
const POD_PROGRESS = /^(Init:|PodInitializing|ContainerCreating)/;

// Return the tone of a status. The class `tone-NAME` applies it.
export function getTone(status) {
  if (TONES.has(status)) return TONES.get(status);
  if (POD_PROBLEM.test(status)) return "bad";
  return POD_PROGRESS.test(status) ? "starting" : "neutral";
}

// Return the tone of a pod. A Running pod has a reason only if it crashes or is not ready.
export function getPodTone({ status, display_status: shown, reason }) {
  if (status === "Failed") return "bad";
  const tone = getTone(shown || status);
  return status === "Running" && reason && tone !== "bad" ? "pending" : tone;
}

// Render the status that kubectl shows for a pod.
export function renderPodStatus(pod) {
  return renderStatus(pod.status, pod.display_status || pod.status, getPodTone(pod));
}

export function renderStatus(status, text = status, tone = getTone(status)) {
  return html`<span class="badge tone-${tone}">${text}</span>`;
}
