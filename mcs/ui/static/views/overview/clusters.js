// The card of the Overview that shows all resources of each cluster.
import { html } from "../../lit-html.js";
import { renderCard } from "../../components/page.js";
import { renderTable, sortRows } from "../../components/table.js";
import { listResources } from "../../core/resources.js";
import { linkToView } from "../../core/router.js";
import { formatCount } from "../../format/amounts.js";
import { createCapacityColumns } from "../clusters/capacity-columns.js";
import { CLUSTER_COLUMNS } from "../clusters/list.js";

const MAX_CLUSTERS = 6;

// Render the first clusters, starting with those that need attention.
export function renderClusterSummary(snapshot) {
  const { name, status } = CLUSTER_COLUMNS;
  const capacityColumns = createCapacityColumns(listResources(snapshot), { maxAccelerators: 1 });
  const columns = [name, status, ...capacityColumns];
  const rows = sortRows(snapshot.clusters.map(({ row }) => row), columns, "status");
  const linkText = rows.length > MAX_CLUSTERS ? formatCount(rows.length, "cluster") : "";
  return renderCard({
    title: "Clusters",
    actions: html`<a href=${linkToView("clusters")}>Show all ${linkText}</a>`,
    flush: true,
    body: renderTable({ label: "Clusters", columns, rows: rows.slice(0, MAX_CLUSTERS) }),
  });
}
