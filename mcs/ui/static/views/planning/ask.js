// The check of a pasted, dropped or chosen manifest, which shows the result of `mcs ask`.
import { html, nothing } from "../../lit-html.js";
import { renderSelect } from "../../components/controls.js";
import { renderCard, renderEmpty, renderLoading } from "../../components/page.js";
import { getLogEnd } from "../../core/live.js";
import { afterRedraw, redraw } from "../../core/redraw.js";
import { followLink, linkToView, navigate, onRouteChange, route } from "../../core/router.js";
import { getSelectedTime, getTimeParameters } from "../../core/selected-time.js";
import { renderAskResult } from "./ask-result.js";
import { renderRunButton, renderRunStatus, Simulation } from "./simulation.js";

// The largest request body that the server accepts.
const MAX_BYTES = 3 * 2 ** 20;
const TOO_LARGE = "has more than 3 MiB. Submit fewer objects.";
// Encodings by their byte order mark. Any other file is read as UTF-8.
const ENCODINGS = { "255,254": "utf-16le", "254,255": "utf-16be" };
// After the selected time has been unchanged for this long, the manifest is checked again.
const RECHECK_DELAY_MS = 400;
const EXAMPLE = `apiVersion: batch/v1
kind: Job
metadata:
  name: example
spec:
  parallelism: 4
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          image: busybox
          resources:
            requests: {cpu: 200m, memory: 128Mi}
`;

const simulation = new Simulation("ask");
// The form is not part of the link, because a manifest can be large and can contain secrets.
const form = { manifest: "", cluster: "", namespace: "", assumeElected: false };
let recheckTimer = null;
// The time of the state against which the manifest was last checked, in Unix ms.
let checkedMs = 0;

const isShown = () => route.view === "planning" && route.tool !== "what-if";

function updateForm(changes) {
  Object.assign(form, changes);
  redraw();
}

// On a narrow screen, the result is below the form.
function revealOutput() {
  if (isShown()) document.querySelector(".ask-output")?.scrollIntoView({ block: "nearest" });
}

async function check() {
  if (new Blob([form.manifest]).size > MAX_BYTES) {
    simulation.reset(`The manifest ${TOO_LARGE}`);
    return;
  }
  const { cluster, namespace, assumeElected } = form;
  const options = { cluster, namespace: namespace.trim(), assume_elected: assumeElected ? 1 : "" };
  checkedMs = getSelectedTime() ?? getLogEnd();
  await simulation.start({ ...options, ...getTimeParameters() }, form.manifest);
  afterRedraw(revealOutput);
}

const isForAnotherTime = () => Boolean(simulation.parameters)
  && simulation.parameters.at !== getTimeParameters().at;

onRouteChange(() => {
  clearTimeout(recheckTimer);
  if (isShown() && isForAnotherTime()) recheckTimer = setTimeout(check, RECHECK_DELAY_MS);
});

async function readText(file) {
  if (file.size > MAX_BYTES) throw new Error(`${file.name} ${TOO_LARGE}`);
  const buffer = await file.arrayBuffer().catch(() => {
    throw new Error(`${file.name} cannot be read. Choose files, not folders.`);
  });
  const bytes = new Uint8Array(buffer);
  return new TextDecoder(ENCODINGS[bytes.slice(0, 2)]).decode(bytes);
}

// Load files into the text field, where the user can edit them, and check them.
async function checkFiles(files) {
  if (!files.length) return;
  if (route.view !== "planning") followLink(linkToView("planning"));
  else if (!isShown()) navigate({ tool: null });
  try {
    form.manifest = (await Promise.all(files.map(readText))).join("\n---\n");
  } catch (error) {
    simulation.reset(error.message);
    return;
  }
  check();
}

// Accept dropped files in every view, because the browser would otherwise leave the page for them.
for (const type of ["dragover", "drop"]) {
  addEventListener(type, (event) => {
    if (!event.dataTransfer.types.includes("Files")) return;
    event.preventDefault();
    if (type === "drop") checkFiles([...event.dataTransfer.files]);
  });
}

async function handleChosenFiles({ target }) {
  await checkFiles([...target.files]);
  // Without this, choosing the same file again would cause no event.
  target.value = "";
}

function checkExample() {
  Object.assign(form, { manifest: EXAMPLE, assumeElected: true });
  check();
}

function handleSubmit(event) {
  event.preventDefault();
  check();
}

function renderForm(snapshot) {
  const sources = snapshot.clusters.filter(({ row }) => row.roles.includes("source"));
  return html`<form class="planning-form stack" @submit=${handleSubmit}>
    <textarea aria-label="Manifest" rows="15" required spellcheck="false" autocapitalize="off"
      placeholder="Paste YAML or JSON here, or drop files on the page." .value=${form.manifest}
      @input=${({ target }) => updateForm({ manifest: target.value })}></textarea>
    <div class="planning-fields">
      <label class="field">
        <span>Source cluster</span>
        ${renderSelect({
          label: "Source cluster",
          options: [["", "Any source"], ...sources.map(({ name }) => [name, name])],
          selected: form.cluster,
          onSelect: (cluster) => updateForm({ cluster }),
        })}
      </label>
      <label class="field">
        <span>Default namespace</span>
        <input placeholder="default" autocapitalize="off" .value=${form.namespace}
          @input=${({ target }) => updateForm({ namespace: target.value })}>
      </label>
    </div>
    <label class="planning-checkbox">
      <input type="checkbox" .checked=${form.assumeElected}
        @change=${({ target }) => updateForm({ assumeElected: target.checked })}>
      Treat all pods as if they had the elect annotation
    </label>
    <div class="toolbar">
      ${renderRunButton(simulation, "Check")}
      <label class="button file-button">
        Choose files
        <input class="visually-hidden" type="file" multiple accept=".yaml,.yml,.json"
          @change=${handleChosenFiles}>
      </label>
    </div>
  </form>`;
}

function renderOutput(snapshot) {
  if (isForAnotherTime()) return renderLoading("Checking…");
  const { result, isRunning, error, wasCancelled } = simulation;
  const hint = html`Paste a Job, a Deployment or any other workload, or
    <button type="button" class="link-button" @click=${checkExample}>try an example</button>.`;
  return html`
    ${renderRunStatus(simulation, "Checking…")}
    ${result ? renderAskResult(result, snapshot, checkedMs) : nothing}
    ${result || isRunning || error || wasCancelled ? nothing : html`
      <div class="card">${renderEmpty("No manifest checked yet", hint)}</div>`}`;
}

export const renderAsk = (snapshot) => html`<div class="ask">
  ${renderCard({ title: "Manifest", body: renderForm(snapshot) })}
  <section class="ask-output stack" aria-label="Result">${renderOutput(snapshot)}</section>
</div>`;
