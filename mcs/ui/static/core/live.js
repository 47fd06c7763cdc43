// The current state of the federation, which the server streams to the browser.
import { parseJson, readRefusal, RETRY_MS } from "./api.js";
import { redraw } from "./redraw.js";

// Tables that follow the present are reloaded at most this often.
const REVISION_INTERVAL_MS = 2000;

export const live = {
  // The clusters, resources and pending pods at the end of the event log.
  snapshot: null,
  // Whether new events are arriving at the server.
  isLive: false,
  // The server's progress in reading the part of the event log that is needed, from 0 to 1.
  fractionRead: 0,
  // The time from which the server has read the event log, in Unix ms, or 0 if it has read all.
  readSinceMs: 0,
  // The reason why the server cannot read the event log, or "".
  logProblem: "",
  // The identity with which the server reads the event log, or "".
  reader: "",
  isConnected: true,
  // The reason why the server refuses to send updates, or "".
  refusal: "",
};

let revision = 0;
let revisionTimer = null;

// Return the time of the newest event, in Unix ms.
export const getLogEnd = () => live.snapshot?.time_ms ?? 0;

// Return a number that increases shortly after the current state has changed.
export const getLiveRevision = () => revision;

// Return a value that changes when the server has read an older part of the event log.
export const getReadRevision = () => `${live.fractionRead === 1} ${live.readSinceMs}`;

function scheduleRevision() {
  revisionTimer ??= setTimeout(() => {
    revisionTimer = null;
    revision += 1;
    redraw();
  }, REVISION_INTERVAL_MS);
}

// The first update contains the complete snapshot. Later updates contain only the fields and the
// clusters that have changed.
function mergeSnapshot(previous, changes) {
  const known = [...(previous?.clusters ?? []), ...(changes.clusters ?? [])];
  const clusters = new Map(known.map((cluster) => [cluster.name, cluster]));
  const merged = { ...previous, ...changes };
  return { ...merged, clusters: merged.names.map((name) => clusters.get(name)) };
}

function applyUpdate(event) {
  const update = parseJson(event.data);
  if (live.snapshot) scheduleRevision();
  Object.assign(live, {
    snapshot: mergeSnapshot(live.snapshot, update.picture),
    isLive: update.live,
    fractionRead: update.read,
    readSinceMs: update.read_since_ms ?? 0,
    logProblem: update.missing,
    reader: update.reader,
    isConnected: true,
    refusal: "",
  });
  redraw();
}

async function handleDisconnect({ target: source }) {
  live.isConnected = false;
  redraw();
  // After an error status, an EventSource neither shows the response nor connects again.
  if (source.readyState !== EventSource.CLOSED) return;
  const response = await fetch("api/live").catch(() => null);
  live.refusal = response?.status === 429 ? await readRefusal(response) : "";
  if (response?.ok) response.body.cancel();
  setTimeout(subscribeToLiveUpdates, RETRY_MS);
  redraw();
}

export function subscribeToLiveUpdates() {
  const source = new EventSource("api/live");
  source.addEventListener("now", applyUpdate);
  source.addEventListener("error", handleDisconnect);
}
