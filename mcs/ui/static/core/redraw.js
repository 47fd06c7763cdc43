// Scheduling of renders. A module changes its state and calls `redraw`, and the whole page is then
// rendered from the current state.

let renderPage = () => {};
let isScheduled = false;
const callbacks = [];

export function setRenderer(renderer) {
  renderPage = renderer;
}

// Render the page after the current task. Several calls in one task cause one render.
export function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  queueMicrotask(() => {
    isScheduled = false;
    renderPage();
    for (const callback of callbacks.splice(0)) callback();
  });
}

// Render the page, and then call `callback` once.
export function afterRedraw(callback) {
  callbacks.push(callback);
  redraw();
}
