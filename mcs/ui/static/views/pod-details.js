// The details of the selected pod.
import { html } from "../lit-html.js";

export const renderPodDetails = (pod) => html`<h2>${pod.namespace}/${pod.name}</h2>`;
