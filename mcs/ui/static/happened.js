// What happened to the federation, around the moment that is shown.
import { html, nothing } from "./lit-html.js";
import { end, model, pictured, shown } from "./model.js";
import { moments, told } from "./moments.js";
import { go } from "./player.js";
import { cores, held, lasted, number, sum, time, waits } from "./words.js";

const [BEFORE, AFTER] = [7, 3]; // how much is listed

// Cores, pods that run, and pods that wait; of one cluster, if that was chosen.
function counts(picture) {
  const clusters = picture ? picture.clusters.filter((each) => !model.only || each.name === model.only) : [];
  const waiting = picture && !model.only ? [["waiting", number(waits(picture))]] : [];
  return new Map([["cores", cores(sum(clusters.map((each) => each.whole)))], ["pods", number(sum(clusters.map(held)))], ...waiting]);
}

// What is different since clusters came or went: between just before that and the moment that is shown.
function changed(mark) {
  const picture = pictured(mark.from - 1);
  if (picture === undefined) return nothing;
  const before = counts(picture);
  const found = [...counts(shown())].filter(([name, now]) => now !== (before.get(name) || "0"));
  return html`<p>Since then: ${found.length ? found.map(([name, now]) => `${name} ${before.get(name) || 0} → ${now}`).join(", ") : "as before"}</p>`;
}

export function happened() {
  const [all, at] = [moments(), model.at ?? end()];
  const next = all.findIndex((each) => each.ms > at);
  const here = next < 0 ? all.length : next;
  const listed = all.slice(Math.max(0, here - BEFORE), here + AFTER);
  const mark = all.slice(0, here).filter((each) => each.clusters).pop();
  return html`<section aria-label="What happened"><h2>What happened${model.only ? html` to <bdi>${model.only}</bdi>` : nothing}</h2>
    ${listed.length ? html`<ol>${listed.map((each) => html`<li class=${each.ms > at ? "later" : ""}><button @click=${() => go(each.ms)}>${time(each.ms, at)}</button>
      ${told(each)}${each.until && each.until <= at ? `, for ${lasted(each.until - each.ms)}` : ""}${each === mark ? changed(each) : nothing}</li>`)}</ol>` : html`<p>Nothing yet.</p>`}
  </section>`;
}
