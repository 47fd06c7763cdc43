// The resources of the federation, and the resource that meters and node tiles show.
import { sortResources } from "../format/amounts.js";
import { live } from "./live.js";
import { route } from "./router.js";

export const isAccelerator = (name) => name !== "cpu" && name !== "memory";

// Return the names of the resources: CPU, memory, and then the accelerators.
export function listResources(snapshot) {
  return sortResources(snapshot.resources.map((summary) => summary.name));
}

// The scarcest resource is remembered, because the meters would otherwise switch between resources
// during live updates and playback. `choices` lists the resources from which it was chosen.
let remembered = { choices: null, name: "cpu" };

function getScarcestResource(snapshot) {
  // The server sorts the resources by scarcity.
  const names = snapshot.resources.filter(({ allocatable }) => allocatable).map(({ name }) => name);
  const name = names[0] ?? "cpu";
  // While the server reads the log, the snapshot may still show the first events.
  if (live.fractionRead < 1) return name;
  const choices = sortResources(names).join();
  if (remembered.choices !== choices) remembered = { choices, name };
  return remembered.name;
}

// Return the resource that the user has selected, or else the scarcest resource.
export function getSelectedResource(snapshot) {
  const exists = listResources(snapshot).includes(route.resource);
  return exists ? route.resource : getScarcestResource(snapshot);
}

// Return the names of the resources that a cluster or a node has.
export function listOfferedResources({ allocatable }) {
  return sortResources(Object.keys(allocatable).filter((name) => allocatable[name]));
}
