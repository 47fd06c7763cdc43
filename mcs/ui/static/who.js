// Who holds what: at the moment that is shown, or in all the time that is drawn.
import { html } from "./lit-html.js";
import { chosen, keepTo, model, tellOver, usage } from "./model.js";
import { more } from "./parts.js";
import { cores, memory, number, sum } from "./words.js";

const ACCOUNT = "system:serviceaccount:";
const LISTED = 100;
const UNITS = [["h", 1], ["min", 60], ["s", 3600]];

const user = (name) => (name.startsWith(ACCOUNT) ? html`${name.slice(ACCOUNT.length).replace(":", "/")} <small>service account</small>` : name || "–");

const now = (picture) => ({
  columns: [["pods", (each) => number(each.pods)], ["cores", (each) => cores(each.cpu)], ["memory", (each) => memory(each.memory)]],
  listed: picture.held,
  count: picture.held_count,
  none: "No elected pod runs.",
});

// In hours, or in what is left of them.
function over() {
  const found = usage();
  const rows = found ? found.rows : [];
  const most = Math.max(0, ...rows.map((each) => each.core_hours));
  const [unit, times] = UNITS.find((each) => most * each[1] >= 1) || UNITS[2];
  const column = (name, field) => [`${name} ${unit}`, (each) => number(each[field] * times)];
  const gpus = sum(rows.map((each) => each.gpu_hours)) ? [column("GPU", "gpu_hours")] : [];
  return {
    columns: [column("pod", "pod_hours"), column("core", "core_hours"), column("GiB", "memory_gib_hours"), ...gpus],
    listed: rows.slice(0, LISTED),
    count: rows.length,
    none: found ? "No elected pod ran." : "Reading the log …",
  };
}

const space = ({ source, namespace }) => html`<button aria-pressed=${model.space === `${source}/${namespace}`}
  @click=${() => keepTo("", `${source}/${namespace}`)}>${namespace}</button>`;

export function who(picture) {
  const { columns, listed, count, none } = model.over ? over() : now(picture);
  const rows = listed.filter(chosen);
  return html`<section aria-label="Who"><h2>Who holds what
      <span class="choice" role="group" aria-label="When">
        <button aria-pressed=${!model.over} @click=${() => tellOver(false)}>at this moment</button>
        <button aria-pressed=${model.over} @click=${() => tellOver(true)}>in all the time shown</button></span></h2>
    ${rows.length ? html`<div class="wide" tabindex="0" role="group" aria-label="Who holds what"><table>
      <thead><tr><th>from</th><th>namespace</th><th>user</th><th>runs in</th>${columns.map(([name]) => html`<th>${name}</th>`)}</tr></thead>
      <tbody>${rows.map((each) => html`<tr><td>${each.source}</td><td>${space(each)}</td><td>${user(each.user)}</td><td>${each.target}</td>
        ${columns.map(([, tell]) => html`<td>${tell(each)}</td>`)}</tr>`)}</tbody></table></div>${more(count - listed.length)}`
    : html`<p>${none}</p>`}</section>`;
}
