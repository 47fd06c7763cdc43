// The control that shows and changes the time zone of all times in the web UI.
import { html } from "../lit-html.js";
import { renderSelect } from "../components/controls.js";
import { BROWSER_TIME_ZONE, getTimeZone, setTimeZone } from "../core/preferences.js";
import { navigate, route } from "../core/router.js";
import { getZoneOffsetMinutes } from "../format/times.js";

const LOCAL = "local";
const ZONES = ["UTC", ...Intl.supportedValuesOf("timeZone").filter((zone) => zone !== "UTC")];

function formatShortOffset(minutes) {
  if (!minutes) return "UTC";
  const [hours, rest] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60];
  return `UTC${minutes < 0 ? "-" : "+"}${hours}${rest ? `:${rest}` : ""}`;
}

function selectZone(zone) {
  setTimeZone(zone === LOCAL ? BROWSER_TIME_ZONE : zone);
  // The link names a chosen zone even if it is the browser's, because other browsers may open it.
  if (zone !== LOCAL) navigate({ tz: zone }, { replace: true });
}

// Render the picker with the offset that applies at the time `ms`. The select element is invisible
// and lies on top of a short label, because the element is as wide as its longest option.
export function renderZonePicker(ms) {
  const zone = getTimeZone();
  const zones = ZONES.includes(zone) ? ZONES : [zone, ...ZONES];
  const city = zone.includes("/") ? zone.split("/").at(-1).replaceAll("_", " ") : "";
  return html`<span class="button zone-picker" title="Time zone: ${zone}">
    <span class="zone-city" aria-hidden="true">${city}</span>
    <span aria-hidden="true">${formatShortOffset(getZoneOffsetMinutes(ms))}</span>
    ${renderSelect({
      label: "Time zone",
      options: [[LOCAL, `Local (${BROWSER_TIME_ZONE})`], ...zones.map((name) => [name, name])],
      selected: zone === BROWSER_TIME_ZONE && route.tz !== zone ? LOCAL : zone,
      onSelect: selectZone,
    })}
  </span>`;
}
