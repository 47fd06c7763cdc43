// Would these pods start? What `mcs ask` says about a manifest that was pasted, dropped or chosen.
import { html, nothing } from "./lit-html.js";
import { model, question } from "./model.js";
import { pods } from "./words.js";

const MOST = 3 * 2 ** 20; // bytes that the server takes
const ENCODINGS = { "255,254": "utf-16le", "254,255": "utf-16be" }; // by their first bytes; else UTF-8
const asking = { answers: null, error: "", progress: "" };

async function text(file) {
  if (file.size > MOST) throw new Error(`${file.name} has more than 3 MiB: ask about fewer objects`);
  const bytes = new Uint8Array(await file.arrayBuffer().catch(() => { throw new Error(`${file.name} cannot be read: choose files, not folders`); }));
  return new TextDecoder(ENCODINGS[bytes.slice(0, 2)]).decode(bytes);
}

async function answer(form) {
  Object.assign(asking, { answers: null, error: "", progress: "Asking …" });
  model.draw();
  const { manifest, ...where } = Object.fromEntries(new FormData(form));
  try {
    asking.answers = await question("ask", where, manifest, () => {});
  } catch (problem) {
    asking.error = problem.message;
  }
  asking.progress = "";
  model.draw();
}

// The files are in the text field then, where they can be changed; the answer follows at once.
async function take(files) {
  const form = document.querySelector("#ask form");
  if (!form || !files.length) return;
  form.parentElement.open = true;
  form.elements.manifest.focus(); // so it is in view
  try {
    form.elements.manifest.value = (await Promise.all([...files].map(text))).join("\n---\n");
  } catch (problem) {
    Object.assign(asking, { answers: null, error: problem.message });
    model.draw();
    return;
  }
  form.requestSubmit();
}

// Anywhere on the page: else the browser would leave it and open the file.
addEventListener("dragover", (event) => { if (event.dataTransfer.types.includes("Files")) event.preventDefault(); });
addEventListener("drop", (event) => {
  if (!event.dataTransfer.types.includes("Files")) return;
  event.preventDefault();
  take(event.dataTransfer.files);
});

const shown = (each) => html`<h3>${each.name} <small>${pods(each.pods)}</small></h3>
  <p class=${`standing ${each.answer}`}>${each.text}</p>
  ${each.verdicts.length ? html`<ul aria-live="off">${each.verdicts.map((row) => html`<li><strong>${row.cluster}</strong> ${row.text}</li>`)}</ul>` : nothing}`;

export const ask = (picture) => html`<details id="ask"><summary>Would my pods start now?</summary>
  <form @submit=${(event) => {
    event.preventDefault();
    if (!asking.progress) answer(event.target);
  }}>
    <label>Manifest: paste it, or drop its file on the page
      <textarea name="manifest" rows="8" required spellcheck="false" autocapitalize="off"></textarea></label>
    <label>or choose files <input type="file" multiple accept=".yaml,.yml,.json" @change=${(event) => take(event.target.files).then(() => { event.target.value = ""; })}></label>
    <label>created in <select name="cluster"><option value="">the first cluster</option>
      ${picture.clusters.map((each) => html`<option value=${each.name}>${each.name}</option>`)}</select></label>
    <label>namespace, if it states none <input name="namespace" value="default" autocapitalize="off"></label>
    <button>Ask</button>
  </form>
  <div class="answer" role="status">${asking.progress}${asking.error ? html`<p class="problem">${asking.error}</p>` : nothing}
    ${asking.answers ? asking.answers.map(shown) : nothing}</div></details>`;
