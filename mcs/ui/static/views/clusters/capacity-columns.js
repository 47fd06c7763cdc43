// The table columns that show the free capacity of clusters or nodes.
import { renderCapacity } from "../../components/meter.js";
import { getResourceLabel } from "../../format/amounts.js";

export function createCapacityColumns(resources) {
  return resources.map((name) => ({
    label: `${getResourceLabel(name)} free`,
    sortKey: name,
    descendingFirst: true,
    // A row that lacks the resource comes after a row in which the resource is fully used.
    value: (row) => (row.allocatable[name] ? row.free[name] : -1),
    render: (row) => renderCapacity(name, row),
  }));
}
