// A simulation on the server, which reports its progress and can be cancelled.
import { html, nothing } from "../../lit-html.js";
import { renderError, renderLoading } from "../../components/page.js";
import { postQuery } from "../../core/api.js";
import { redraw } from "../../core/redraw.js";

export class Simulation {
  // The answer of the last run, and the parameters of that run.
  result = null;
  parameters = null;
  error = "";
  progress = "";
  wasCancelled = false;
  #controller = null;

  // `route` is the name of the server's route.
  constructor(route) {
    this.route = route;
  }

  get isRunning() {
    return this.#controller !== null;
  }

  // Start a run, which replaces any run that has not finished.
  async start(parameters, body = "") {
    this.reset();
    const controller = new AbortController();
    this.#controller = controller;
    this.parameters = parameters;
    const showProgress = (progress) => {
      this.progress = progress;
      redraw();
    };
    const outcome = await postQuery(this.route, parameters, body, showProgress, controller.signal)
      .then((result) => ({ result }), (error) => ({ error: error.message }));
    if (controller.signal.aborted) return;
    this.#controller = null;
    Object.assign(this, outcome);
    redraw();
  }

  // Stop any run, and forget its outcome.
  reset(error = "") {
    this.#controller?.abort();
    this.#controller = null;
    Object.assign(this, { result: null, parameters: null, error, progress: "" });
    this.wasCancelled = false;
    redraw();
  }

  cancel() {
    this.reset();
    this.wasCancelled = true;
  }
}

// Render the submit button. It also cancels the run, so that it keeps the keyboard focus.
export function renderRunButton(simulation, text) {
  const handleClick = (event) => {
    // Pressing Enter in a field also clicks the button, and must start a new run instead.
    const isInField = document.activeElement?.matches("input, select") && !event.detail;
    if (!simulation.isRunning || isInField) return;
    event.preventDefault();
    simulation.cancel();
  };
  return html`<button class=${simulation.isRunning ? "button" : "button primary"}
    @click=${handleClick}>${simulation.isRunning ? "Cancel" : text}</button>`;
}

// Render the progress, the error or the cancellation of a run, if there is one.
export function renderRunStatus(simulation, progress) {
  return html`<div class="run-status" role="status">
    ${simulation.isRunning ? renderLoading(progress) : nothing}
    ${simulation.error ? renderError(simulation.error) : nothing}
    ${simulation.wasCancelled ? html`<p class="notice tone-neutral">Cancelled.</p>` : nothing}
  </div>`;
}
