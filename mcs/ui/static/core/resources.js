// The resources of the federation, and the resource that meters and node tiles show.
import { sortResources } from "../format/amounts.js";
import { live } from "./live.js";
import { route } from "./router.js";

export const isAccelerator = (name) => name !== "cpu" && name !== "memory";

// Return the names of the resources: CPU, memory, and then the accelerators.
export function listResources(snapshot) {
  return sortResources(snapshot.resources.map((summary) => summary.name));
}

// The scarcest resource when the user opened the page. It is remembered, because the meters would
// otherwise switch between resources during live updates and playback.
let defaultResource = null;

// Return the resource that the user has selected, or else the scarcest resource.
export function getSelectedResource(snapshot) {
  const summaries = snapshot.resources;
  const exists = (name) => summaries.some((summary) => summary.name === name);
  if (exists(route.resource)) return route.resource;
  if (exists(defaultResource)) return defaultResource;
  const scarcest = summaries.find((summary) => summary.allocatable)?.name ?? null;
  // While the server is still reading the log, the snapshot may show a much earlier state.
  if (live.fractionRead === 1) defaultResource = scarcest;
  return scarcest ?? "cpu";
}

// Return the names of the resources that a cluster or a node has.
export function listOfferedResources({ allocatable }) {
  return sortResources(Object.keys(allocatable).filter((name) => allocatable[name]));
}
