// The link that opens the details of a pod.
import { html } from "../lit-html.js";
import { getPodKey, linkToPod } from "../core/router.js";

// When the details are closed, the focus returns to the link with the pod's `data-key`.
export function renderPodLink(pod, text = pod.name) {
  return html`<a href=${linkToPod(pod)} data-key=${getPodKey(pod)}>${text}</a>`;
}
