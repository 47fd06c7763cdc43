// The expected start times of pending pods.
import { createLookup } from "./api.js";
import { getLogEnd } from "./live.js";

// A forecast runs a simulation on the server, so it is refreshed only this often.
const REFRESH_MS = 60000;

const lookUpForecasts = createLookup("forecast");

// Return the forecasts for the first pods in the queue. `pods` maps the UID of a pod to a sentence.
export function getForecasts() {
  return lookUpForecasts({}, Math.floor(getLogEnd() / REFRESH_MS)).data ?? { pods: {} };
}
