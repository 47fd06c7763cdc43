// Requests to the server of the web UI.
import { redraw } from "./redraw.js";

// The delay before a failed request is retried.
export const RETRY_MS = 5000;
const UNREACHABLE = "mcs ui is not responding. Start it again.";

// Replace bidirectional control characters, with which untrusted text could reverse the text next
// to it.
const replaceBidiControls = (text) => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, "\ufffd");

export const parseJson = (json) => JSON.parse(replaceBidiControls(json));

// Format a time for a request. The browser has millisecond precision, but the event log has
// nanoseconds. The end of the millisecond includes all events within it.
export const toTimestamp = (ms) => new Date(ms).toISOString().replace("Z", "999999Z");

function buildUrl(route, parameters) {
  const entries = Object.entries(parameters).filter(([, value]) => (value ?? "") !== "");
  return `api/${route}?${new URLSearchParams(entries)}`;
}

// Return the reason for which the server refused a request.
export async function readRefusal(response) {
  const text = await response.text();
  const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
  return replaceBidiControls(isJson ? JSON.parse(text).error : text);
}

async function send(route, parameters, options) {
  const response = await fetch(buildUrl(route, parameters), options).catch((error) => {
    throw error.name === "AbortError" ? error : new Error(UNREACHABLE);
  });
  if (response.ok) return response;
  throw Object.assign(new Error(await readRefusal(response)), { status: response.status });
}

export async function fetchJson(route, parameters = {}) {
  return parseJson(await (await send(route, parameters)).text());
}

// Run a slow request, and return its result. `onProgress` receives progress reports, and `signal`
// cancels the request.
export async function postQuery(route, parameters, body, onProgress, signal) {
  const response = await send(route, parameters, { method: "POST", body, signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let partialLine = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (partialLine + part.value).split("\n");
    partialLine = lines.pop();
    for (const message of lines.map(parseJson)) {
      if (message.error) throw new Error(message.error);
      if (message.answer) return message.answer;
      onProgress(message.progress);
    }
  }
  throw new Error("mcs ui stopped before it sent the result. Start it again.");
}

// Create a function that a view calls while it renders, to read the response of `route`.
//
// The function takes the parameters of the request and an optional revision. If either has changed,
// it fetches in the background and redraws the page. At most one request runs at a time, so fast
// typing or dragging skips the intermediate requests.
//
// The function returns {data, error, isCurrent, parameters}. `data` is the latest response, and
// `parameters` are those of its request. `isCurrent` tells whether they are the wanted parameters.
export function createLookup(route) {
  let wanted = null;
  let latest = { data: null, error: "", key: null, parameters: {} };
  let isRunning = false;

  function retryLater(request) {
    setTimeout(() => {
      if (wanted !== request) return;
      wanted = null;
      redraw();
    }, RETRY_MS);
  }

  async function load(request) {
    const { key, parameters } = request;
    try {
      latest = { data: await fetchJson(route, parameters), error: "", key, parameters };
    } catch (error) {
      // A failed refresh keeps its data, but the data of other parameters would be misleading.
      const data = latest.key === key ? latest.data : null;
      latest = { data, error: error.message, key, parameters };
      if (error.status !== 400) retryLater(request);
    }
  }

  async function loadUntilCurrent() {
    isRunning = true;
    let request = null;
    while (wanted && request !== wanted) {
      request = wanted;
      await load(request);
      redraw();
    }
    isRunning = false;
  }

  return (parameters = {}, revision = "") => {
    const key = JSON.stringify(parameters);
    if (wanted?.key !== key || wanted.revision !== revision) {
      wanted = { key, parameters, revision };
      if (!isRunning) loadUntilCurrent();
    }
    const isCurrent = latest.key === key;
    const error = isCurrent ? latest.error : "";
    return { data: latest.data, error, isCurrent, parameters: latest.parameters };
  };
}
