// The explanation and the events of the pod whose details are open.
import { createLookup } from "./api.js";
import { getLiveRevision, getReadRevision } from "./live.js";
import { redraw } from "./redraw.js";
import { getSelectedPod, onRouteChange, route } from "./router.js";
import { getRevision, getTimeParameters } from "./selected-time.js";

const lookUpAtSelectedTime = createLookup("pod");
const lookUpAtPresent = createLookup("pod");
// Reading the events behind the verdicts is slow, so it waits until the user opens a verdict.
let wantsEvidence = false;

onRouteChange((previous) => {
  if (previous.pod !== route.pod) wantsEvidence = false;
});

export function requestEvidence() {
  wantsEvidence = true;
  redraw();
}

// Look up the selected pod. The response for another time stays visible while the lookup runs, but
// the response for another pod does not.
function readPod(lookUp, options, revision) {
  const { source, namespace, name } = getSelectedPod();
  const pod = `${namespace}/${name}`;
  const { data, error, parameters } = lookUp({ cluster: source, pod, ...options }, revision);
  const isSamePod = parameters.cluster === source && parameters.pod === pod;
  // The response lists every pod that has had this name, oldest first.
  const explanation = isSamePod ? data?.at(-1) : null;
  return { explanation, error, hasEvidence: Boolean(parameters.behind) };
}

// Return {explanation, error, hasEvidence} for the selected time. The explanation is an item of the
// output of `mcs why --output json`.
export function explainSelectedPod() {
  const options = { ...getTimeParameters(), behind: wantsEvidence ? 1 : "" };
  return readPod(lookUpAtSelectedTime, options, getRevision());
}

// Return the events of the selected pod, including those after the selected time.
export function listPodEvents() {
  const { explanation } = explainSelectedPod();
  if (!getTimeParameters().at) return explanation?.events ?? [];
  const revision = `${getReadRevision()} ${getLiveRevision()}`;
  const latest = readPod(lookUpAtPresent, {}, revision).explanation;
  // A newer pod may have taken over the name since the selected time.
  const isSamePod = latest && (!explanation || explanation.uid === latest.uid);
  return (isSamePod ? latest : explanation)?.events ?? [];
}
