// The table columns that show the free capacity of clusters or nodes.
import { html } from "../../lit-html.js";
import { getCapacity, renderCapacity } from "../../components/meter.js";
import { NO_VALUE } from "../../components/table.js";
import { getSelectedResource, isAccelerator } from "../../core/resources.js";
import { route } from "../../core/router.js";
import { getSnapshot } from "../../core/selected-time.js";
import { getResourceLabel } from "../../format/amounts.js";

const createColumn = (name) => ({
  label: `${getResourceLabel(name)} free`,
  sortKey: name,
  descendingFirst: true,
  // A row that lacks the resource comes after a row in which the resource is fully used.
  value: (row) => (row.allocatable[name] ? getCapacity(name, row).free : -1),
  render: (row) => (row.allocatable[name] ? renderCapacity(name, row) : NO_VALUE),
});

// Return one column for several kinds of accelerators. It sorts by the selected kind.
function createSharedColumn(accelerators) {
  const preferred = [route.sort?.replace(/^-/, ""), getSelectedResource(getSnapshot())];
  const sortedKind = preferred.find((name) => accelerators.includes(name)) ?? accelerators[0];
  const render = (row) => {
    const names = accelerators.filter((name) => row.allocatable[name]);
    if (!names.length) return NO_VALUE;
    return html`${names.map((name) => renderCapacity(name, row, getResourceLabel(name)))}`;
  };
  return { ...createColumn(sortedKind), label: "Accelerators free", render };
}

// Return a column for each resource. More than `maxAccelerators` kinds share one column.
export function createCapacityColumns(resources, { maxAccelerators = 2 } = {}) {
  const accelerators = resources.filter(isAccelerator);
  if (accelerators.length <= maxAccelerators) return resources.map(createColumn);
  const others = resources.filter((name) => !isAccelerator(name));
  return [...others.map(createColumn), createSharedColumn(accelerators)];
}
