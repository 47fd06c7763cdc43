// The form of a what-if simulation. The link holds its settings. After the user has started the
// simulation, the link also has the parameter `run`, and opening it starts the simulation again.
import { html, nothing } from "../../lit-html.js";
import { renderSelect } from "../../components/controls.js";
import { renderCard, renderEmpty, renderLoading } from "../../components/page.js";
import { getPeriod, renderPeriodError, renderPeriodPicker } from "../../components/period-picker.js";
import { createLookup } from "../../core/api.js";
import { getLogEnd, live } from "../../core/live.js";
import { getTimeline } from "../../core/log-timeline.js";
import { afterRedraw } from "../../core/redraw.js";
import { navigate, route } from "../../core/router.js";
import { showsReadPart } from "../../timeline/visible-range.js";
import { renderRunButton, renderRunStatus, Simulation } from "./simulation.js";
import { nameOutcome, renderWhatIfResult } from "./what-if-result.js";

const SCHEDULERS = [["", "Unchanged"], ["default", "Default (spreads)"], ["packing", "Packing"]];
const FAIR_SHARING = [["", "Unchanged"], ["on", "On"], ["off", "Off"]];

const simulation = new Simulation("what-if");
const lookUpPolicies = createLookup("policies");
// The settings of the last run, to notice when the form no longer describes the result.
let simulatedSettings = "";

// Return the clusters of the selected time, and those that have joined or left at other times.
function listClusterNames(snapshot) {
  const names = [
    ...snapshot.clusters.map(({ name }) => name),
    ...getTimeline().marks.map(([, name]) => name),
    route.without,
    route.add_cluster,
  ];
  return [...new Set(names.filter(Boolean))].sort();
}

// Return the options of `mcs what-if` that the form describes.
function getOptions(clusters) {
  const { policy, without, load, target_scheduler, reserve_after, fair_sharing, weights } = route;
  const hasNodes = route.add_nodes && route.add_nodes !== "0";
  const add = hasNodes ? `${route.add_cluster ?? clusters[0]}=${route.add_nodes}` : "";
  return {
    policy: policy?.trim(), without, add, load, target_scheduler, reserve_after, fair_sharing,
    weights,
  };
}

// Return the settings of the link as text. They describe a run only if the period is fixed.
function serializeSettings(clusters) {
  return JSON.stringify([getOptions(clusters), route.since, route.until]);
}

// The first change after a run adds an entry to the browser's history, so that the Back button
// returns to that run.
const changeSettings = (changes) => navigate({ ...changes, run: null }, { replace: !route.run });
const setParameter = (name, value) => changeSettings({ [name]: value });

const renderTextField = (label, name, placeholder, { inputmode, list } = {}) => html`
  <label class="field">
    <span>${label}</span>
    <input placeholder=${placeholder} inputmode=${inputmode ?? nothing} list=${list ?? nothing}
      autocomplete="off" autocapitalize="off" spellcheck="false" maxlength="200"
      .value=${route[name] ?? ""} @input=${({ target }) => setParameter(name, target.value)}>
  </label>`;

const renderChoiceField = (label, name, options) => html`
  <label class="field">
    <span>${label}</span>
    ${renderSelect({
      label,
      options,
      selected: route[name] ?? options[0]?.[0],
      onSelect: (value) => setParameter(name, value),
    })}
  </label>`;

// On a small screen, the progress and the result are below the form.
function reveal(selector) {
  afterRedraw(() => document.querySelector(selector)?.scrollIntoView({ block: "nearest" }));
}

function startSimulation(period, clusters) {
  const since = new Date(period.from).toISOString();
  // A live log keeps growing, so its current end must be named.
  const until = period.parameters.to || (live.isLive ? new Date(period.to).toISOString() : "");
  const run = simulation.start({ since, until, ...getOptions(clusters) });
  reveal(".run-status");
  run.then(() => reveal(".what-if-result .stats, .run-status .notice"));
}

// The period of a run is known only after the server has read the event log.
const isLogRead = () => live.fractionRead === 1 && getTimeline().begins_ms > 0;

// Start the run that the link describes, unless it is the last run.
function runLinkedScenario(period, clusters) {
  const settings = serializeSettings(clusters);
  if (!route.run || !isLogRead() || period.problem || settings === simulatedSettings) return;
  simulatedSettings = settings;
  startSimulation(period, clusters);
}

function renderForm(period, clusters) {
  // The link gets a fixed period, so that it describes the same run at any later time.
  const handleSubmit = (event) => {
    event.preventDefault();
    if (period.problem) return;
    const [since, until] = [period.from, period.to].map((ms) => new Date(ms).toISOString());
    // While the server is reading the log, the log's end is not known yet.
    const isOpenEnded = live.fractionRead < 1 && !period.parameters.to;
    simulatedSettings = "";
    const fixedPeriod = { period: null, since, until: isOpenEnded ? null : until };
    navigate({ ...fixedPeriod, run: 1, page: null }, { replace: true });
  };
  const clusterOptions = clusters.map((name) => [name, name]);
  return html`<form class="planning-form stack" @submit=${handleSubmit}>
    <div class="planning-fields what-if-fields">
      ${renderPeriodPicker(period, changeSettings)}
      ${renderTextField("Arrival rate (× recorded)", "load", "1", { inputmode: "decimal" })}
      ${renderChoiceField("Remove cluster", "without", [["", "None"], ...clusterOptions])}
      ${renderTextField("Add nodes", "add_nodes", "0", { inputmode: "numeric" })}
      ${renderChoiceField("Add them to cluster", "add_cluster", clusterOptions)}
      ${renderTextField("Placement policy", "policy", "Unchanged", { list: "policies" })}
      ${renderChoiceField("kube-scheduler", "target_scheduler", SCHEDULERS)}
      ${renderTextField("Reserve nodes after", "reserve_after", "Such as 5m")}
      ${renderChoiceField("Fair sharing", "fair_sharing", FAIR_SHARING)}
      ${renderTextField("Weights", "weights", "Such as a=3 a/ml=2")}
      <div class="what-if-submit">${renderRunButton(simulation, "Simulate")}</div>
    </div>
    <datalist id="policies">
      ${(lookUpPolicies().data ?? []).map((name) => html`<option value=${name}></option>`)}
    </datalist>
    ${renderPeriodError(period)}
  </form>`;
}

// The progress begins with the name of the outcome that is being simulated.
function describeProgress(progress) {
  return progress.replace(/^[^:]+(?=:)/, nameOutcome) || "Simulating…";
}

export function renderWhatIf(snapshot) {
  if (!getLogEnd()) {
    const reason = "A what-if simulation replays past pods, but the event log is empty.";
    return html`<div class="card">${renderEmpty("Nothing to simulate yet", reason)}</div>`;
  }
  // The part of the log that has been read can be too short for a meaningful simulation.
  const period = getPeriod(showsReadPart() ? "all" : "timeline");
  const clusters = listClusterNames(snapshot);
  runLinkedScenario(period, clusters);
  const isWaiting = route.run && live.fractionRead < 1;
  const { result, isRunning, error, wasCancelled } = simulation;
  const isOutdated = result && simulatedSettings !== serializeSettings(clusters);
  const hint = "Change a setting and click Simulate. Without changes, the result shows how closely "
    + "the simulation reproduces what happened.";
  return html`
    ${renderCard({ title: "Scenario", body: renderForm(period, clusters) })}
    ${renderRunStatus(simulation, describeProgress(simulation.progress))}
    ${isOutdated ? html`<p class="notice tone-neutral">
      The result below is for other settings. Click Simulate to update it.
    </p>` : nothing}
    ${result ? renderWhatIfResult(result) : nothing}
    ${isWaiting ? renderLoading("Reading the event log…") : nothing}
    ${result || isWaiting || isRunning || error || wasCancelled ? nothing : html`
      <div class="card">${renderEmpty("No simulation yet", hint)}</div>`}`;
}
