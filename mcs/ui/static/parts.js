// The parts of the page: clusters, and who waits.
import { html, nothing } from "./lit-html.js";
import { colour } from "./colours.js";
import { forecasts, id, keepTo, model } from "./model.js";
import { nodes, together } from "./nodes.js";
import { open } from "./story.js";
import { cores, held, number, pods, since, sum, waits } from "./words.js";

// `small`: there are so many that a cluster shows its nodes only if it was chosen.
export function cluster(each, place, largest, small) {
  const well = each.states.length === 1 && each.states[0] === "ok";
  const width = Math.sqrt(each.whole / largest);
  const tile = small && model.only !== each.name;
  return html`<article class=${`cluster ${well ? "" : "bad"} ${tile ? "tile" : ""}`} .style=${`--width:${width}`}>
    <h2><b .style=${`background:${colour(each.name)}`}></b><button data-key=${`cluster ${each.name}`} aria-pressed=${model.only === each.name}
      @click=${() => keepTo(each.name)}>${each.name}</button>
      ${well ? nothing : html`<em>${each.states.join(", ")}</em>`}</h2>
    <p>${cores(each.free)} ${tile ? "cores free" : `of ${cores(each.whole)} cores free, ${number(each.ready)} of ${number(each.nodes)} nodes ready`}</p>
    ${tile ? together(each) : nodes(each, place)}
    <p>${Object.entries(each.pods).map(([source, count]) => html`<span class="from"><b .style=${`background:${colour(source)}`}></b>${pods(count)} of ${source}</span>`)}
      <span class="from"><b class="others"></b>others: ${cores(sum(each.cells.map((one) => one.others)))} cores</span></p>
  </article>`;
}

const age = (each, now) => {
  const words = since(each.since, now);
  return words && `, ${words} old`;
};

const start = (each) => {
  const words = model.at === null && forecasts().pods[each.uid];
  return words ? `, ${words}` : "";
};

const pod = (each, now, way = "") => html`<li><button data-key=${id(each)} @click=${() => open(each)}
  aria-pressed=${Boolean(model.pod && id(model.pod) === id(each))}>${each.namespace}/${each.name}</button>
  <small>${each.source}${way}${age(each, now)}${way ? "" : start(each)}</small></li>`;

export const more = (count) => (count > 0 ? html`<p>and ${number(count)} more</p>` : nothing);

// The whole picture in a sentence.
export function summary(picture) {
  const [running, waiting] = [sum(picture.clusters.map(held)), waits(picture)];
  const clusters = `${number(picture.clusters.length)} ${picture.clusters.length === 1 ? "cluster" : "clusters"}`;
  return `${clusters}, ${running ? pods(running) : "no elected pod"} there, ${number(waiting)} waiting`;
}

export const waiting = (picture) => {
  const count = waits(picture);
  return html`<section aria-label="Waiting">
    <h2 tabindex="-1">Waiting <span class=${count ? "count waits" : "count"}>${number(count)}</span></h2>
    ${count ? nothing : html`<p>No pod waits.</p>`}
    ${picture.waiting.map((group) => html`<details open><summary>${pods(group.count)}: <q>${group.reason}</q></summary>
      <ul>${group.pods.map((each) => pod(each, picture.time_ms))}</ul>
      ${more(group.count - group.pods.length)}</details>`)}
    <h2>On their way <span class="count">${number(picture.moving_count)}</span></h2>
    <ul>${picture.moving.map((each) => pod(each.pod, picture.time_ms, ` → ${each.target}${each.problem ? `: ${each.problem}` : ""}`))}</ul>
    ${more(picture.moving_count - picture.moving.length)}
  </section>`;
};
