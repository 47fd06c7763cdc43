// The Clusters view, which leads from the list of clusters to one cluster and then to one node.
import { html } from "../lit-html.js";
import { renderEmpty, renderPageHeader } from "../components/page.js";
import { linkToView, route } from "../core/router.js";
import { renderCluster } from "./clusters/cluster.js";
import { renderClusterList } from "./clusters/list.js";
import { renderNode } from "./clusters/node.js";

function renderUnknownCluster() {
  const breadcrumbs = [["Clusters", linkToView("clusters")]];
  return html`${renderPageHeader({ title: route.cluster, breadcrumbs })}
    <div class="card">${renderEmpty(
      "This cluster is not in the federation at the selected time",
      "Check its name, or select another time on the timeline.",
    )}</div>`;
}

export function renderClusters(snapshot) {
  if (!route.cluster) return renderClusterList(snapshot);
  const cluster = snapshot.clusters.find(({ name }) => name === route.cluster);
  if (!cluster) return renderUnknownCluster();
  return route.node ? renderNode(cluster, route.node) : renderCluster(snapshot, cluster);
}
