// What if it had been different? What `mcs what-if` says about the time that is drawn.
import { html, nothing } from "./lit-html.js";
import { drawn, model, policies, question } from "./model.js";
import { lasted, number } from "./words.js";

export const tried = { answer: null, error: "", progress: "", running: null };

// The run to be drawn below what happened; null: none.
export const other = () => tried.answer && tried.answer.outcomes[tried.answer.outcomes.length - 1];

const change = ({ nodes, cluster, ...rest }) => ({ ...rest, add: nodes > 0 ? `${cluster}=${nodes}` : "" });

async function decide(form) {
  const running = new AbortController();
  const { from: since, to: until = "" } = drawn();
  Object.assign(tried, { answer: null, error: "", progress: "", running });
  model.draw();
  try {
    tried.answer = await question("what-if", { since, until, ...change(Object.fromEntries(new FormData(form))) }, "", (progress) => {
      if (progress === tried.progress) return;
      tried.progress = progress;
      model.draw();
    }, running.signal);
  } catch (problem) {
    tried.error = running.signal.aborted ? "Stopped." : problem.message;
  }
  tried.running = null;
  model.draw();
}

// The page says what happens by the text of one button, so that it keeps the focus.
function press(event) {
  event.preventDefault();
  if (tried.running) tried.running.abort();
  else decide(event.target);
}

function forget(event) {
  event.target.closest("details").querySelector("summary").focus();
  tried.answer = null;
  model.draw();
}

const share = (value) => `${number(100 * (value || 0))} %`;

function rows(found) {
  const names = (field) => [...new Set(found.flatMap((each) => Object.keys(each[field])))];
  return [
    ["ran", (each) => number(each.ran)],
    ["still wait", (each) => number(each.waiting)],
    ["did not wait", (each) => share(each.waits.no_wait)],
    ["mean wait", (each) => lasted(each.waits.mean_s * 1000)],
    ["longest wait", (each) => lasted(each.waits.max_s * 1000)],
    ...names("used").map((name) => [`${name} used`, (each) => share(each.used[name])]),
    ...names("clusters").map((name) => [`ran in ${name}`, (each) => number(each.clusters[name]?.pods || 0)]),
  ];
}

function comparison({ outcomes, notes }) {
  const found = outcomes.map((each) => each.figures);
  return html`${notes.map((each) => html`<p>${each}</p>`)}
    <div class="wide" tabindex="0" role="group" aria-label="Outcomes"><table class="outcomes">
      <thead><tr><th>pods</th>${outcomes.map((each) => html`<th scope="col">${each.name}</th>`)}</tr></thead>
      <tbody>${rows(found).map(([name, tell]) => html`<tr><th scope="row">${name}</th>${found.map((each) => html`<td>${tell(each)}</td>`)}</tr>`)}</tbody></table></div>
    <button type="button" @click=${forget}>Remove it from the time line</button>`;
}

export const whatIf = (picture) => html`<details><summary>What if it had been different?</summary>
  <form @submit=${press}>
    <p>The scheduler decides again about all pods in the time shown below. If nothing is different, the result shows how exactly it repeats what happened.</p>
    <label>policy <input name="policy" list="policies" placeholder="as it was" autocapitalize="off"></label>
    <datalist id="policies">${policies().map((each) => html`<option value=${each}></option>`)}</datalist>
    <label>without <select name="without"><option value="">–</option>${picture.clusters.map((each) => html`<option value=${each.name}>${each.name}</option>`)}</select></label>
    <span><label>with <input name="nodes" type="number" min="0" max="99999" placeholder="0"> more nodes</label>
      <label>in <select name="cluster">${picture.clusters.map((each) => html`<option value=${each.name}>${each.name}</option>`)}</select></label></span>
    <label>pods arrive <input name="load" type="number" min="0.001" max="1000" step="any" value="1">× as fast</label>
    <button>${tried.running ? "Stop" : "Decide again"}</button>
  </form>
  <div class="answer" role="status">${tried.running ? tried.progress || "Deciding again …" : nothing}${tried.error ? html`<p class="problem">${tried.error}</p>` : nothing}</div>
  ${tried.answer ? comparison(tried.answer) : nothing}</details>`;
