// The theme and the time zone, which the browser remembers between visits.
import { redraw } from "./redraw.js";
import { navigate, route } from "./router.js";

export const BROWSER_TIME_ZONE = new Intl.DateTimeFormat().resolvedOptions().timeZone ?? "UTC";

const systemPrefersDark = matchMedia("(prefers-color-scheme: dark)");
systemPrefersDark.addEventListener("change", redraw);

// A browser may deny access to its storage. A preference then lasts until the page is closed.
function load(name) {
  try {
    return localStorage.getItem(`mcs.${name}`) ?? "";
  } catch {
    return "";
  }
}

const preferences = { theme: load("theme"), timeZone: load("timeZone") };

function save(name, value) {
  preferences[name] = value;
  try {
    localStorage.setItem(`mcs.${name}`, value);
  } catch {
    // See `load`.
  }
}

const getSystemTheme = () => (systemPrefersDark.matches ? "dark" : "light");

export const getTheme = () => preferences.theme || getSystemTheme();

export function applyTheme() {
  document.documentElement.dataset.theme = preferences.theme;
}

// Switch between the light and the dark theme. After a switch back to the theme of the system, the
// page follows the system again.
export function toggleTheme() {
  const theme = getTheme() === "dark" ? "light" : "dark";
  save("theme", theme === getSystemTheme() ? "" : theme);
  applyTheme();
  redraw();
}

const zoneValidity = new Map();

function isValidTimeZone(timeZone) {
  if (!zoneValidity.has(timeZone)) {
    try {
      zoneValidity.set(timeZone, Boolean(timeZone && new Intl.DateTimeFormat("en", { timeZone })));
    } catch {
      zoneValidity.set(timeZone, false);
    }
  }
  return zoneValidity.get(timeZone);
}

// Return the IANA name of the time zone in which times are shown.
export function getTimeZone() {
  return [route.tz, preferences.timeZone].find(isValidTimeZone) ?? BROWSER_TIME_ZONE;
}

export function setTimeZone(timeZone) {
  const choice = timeZone === BROWSER_TIME_ZONE ? "" : timeZone;
  save("timeZone", choice);
  navigate({ tz: choice }, { replace: true });
}
