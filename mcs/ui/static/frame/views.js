// The views of the web UI, in the order of the navigation.
import { renderClusters } from "../views/clusters.js";
import { renderOverview } from "../views/overview.js";
import { renderPlanning } from "../views/planning.js";
import { renderPods } from "../views/pods.js";
import { renderUsage } from "../views/usage.js";

// The name of a view is both its value in links and the name of its icon.
export const VIEWS = [
  { name: "overview", title: "Overview", render: renderOverview },
  { name: "pods", title: "Pods", render: renderPods },
  { name: "clusters", title: "Clusters", render: renderClusters },
  { name: "usage", title: "Usage", render: renderUsage },
  { name: "planning", title: "Planning", render: renderPlanning },
];
