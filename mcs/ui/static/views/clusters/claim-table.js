// The table of PersistentVolumeClaims, which shows the cluster that stores each claim's data.
import { html, nothing } from "../../lit-html.js";
import { renderSearchField } from "../../components/controls.js";
import { renderCard, renderEmpty, renderError } from "../../components/page.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { renderStatus } from "../../components/status.js";
import { NO_VALUE, renderTable } from "../../components/table.js";
import { createLookup } from "../../core/api.js";
import { linkToCluster, navigate, route } from "../../core/router.js";
import { getRevision, getTimeParameters } from "../../core/selected-time.js";
import { formatQuantity } from "../../format/amounts.js";

const TITLE = "Volume claims";
const PAGE_SIZE = 25;
// The table shares its page with another table, so it has its own parameters in the link.
const PAGE = "claim-page";

const lookUpClaims = createLookup("claims");

const renderClusterLink = (name) => (
  name ? html`<a href=${linkToCluster(name)}>${name}</a>` : NO_VALUE
);

const COLUMNS = [
  { label: "Name", render: (claim) => claim.name },
  { label: "Namespace", render: (claim) => claim.namespace },
  { label: "Source", render: (claim) => claim.source },
  { label: "Stored in", render: (claim) => renderClusterLink(claim.cluster) },
  { label: "Status", render: (claim) => renderStatus(claim.status) },
  { label: "Size", numeric: true, render: (claim) => formatQuantity("memory", claim.size) },
  { label: "Class", render: (claim) => claim.storage_class || NO_VALUE },
  { label: "Topology", render: (claim) => claim.topology || NO_VALUE },
  { label: "Reason", prose: true, render: (claim) => claim.reason || NO_VALUE },
];

const renderResults = ({ claims, total }, isCurrent) => html`<div aria-busy=${!isCurrent}>
  ${renderTable({ label: TITLE, columns: COLUMNS, rows: claims })}
  ${renderPager({ count: total, pageSize: PAGE_SIZE, parameter: PAGE })}
</div>`;

// Render the claims that a cluster stores, or all claims. Render nothing if there are no claims.
export function renderClaimTable(cluster = "") {
  const { data, error, isCurrent, parameters } = lookUpClaims({
    cluster,
    search: route.claim,
    offset: getPageOffset(PAGE_SIZE, PAGE),
    limit: PAGE_SIZE,
    ...getTimeParameters(),
  }, getRevision());
  if (parameters.cluster !== cluster || (data?.total === 0 && !parameters.search)) return nothing;
  const empty = error ? renderError(error) : renderEmpty("No claims match");
  return renderCard({
    title: TITLE,
    actions: renderSearchField({
      label: "Filter claims",
      value: route.claim,
      onInput: (claim) => navigate({ claim, [PAGE]: null }, { replace: true }),
    }),
    flush: true,
    body: data?.total ? renderResults(data, isCurrent) : empty,
  });
}
