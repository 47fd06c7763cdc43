// The switch that selects the resource which meters and node tiles show.
import { navigate } from "../core/router.js";
import { getResourceLabel } from "../format/amounts.js";
import { renderSegments, renderSelect } from "./controls.js";

// With more resources than this, a menu replaces the row of buttons.
const MAX_BUTTONS = 4;

export function renderResourceSwitch(resources, selected) {
  const renderControl = resources.length > MAX_BUTTONS ? renderSelect : renderSegments;
  return renderControl({
    label: "Resource",
    options: resources.map((name) => [name, getResourceLabel(name)]),
    selected,
    onSelect: (resource) => navigate({ resource }),
  });
}
