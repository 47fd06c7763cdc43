// The entry point of the web UI. All text from the event log is rendered by lit-html, which never
// interprets it as markup.
import { subscribeToLiveUpdates } from "./core/live.js";
import { applyTheme } from "./core/preferences.js";
import { setRenderer } from "./core/redraw.js";
import { startRouter } from "./core/router.js";
import { drawApp } from "./frame/app.js";

applyTheme();
setRenderer(drawApp);
startRouter();
subscribeToLiveUpdates();
