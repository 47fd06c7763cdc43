// The card of the Overview that compares each team's share of the fleet with its entitlement.
import { html, nothing } from "../../lit-html.js";
import { renderMeter } from "../../components/meter.js";
import { renderCard } from "../../components/page.js";
import { getPageOffset, renderPager } from "../../components/pager.js";
import { NO_VALUE, renderTable } from "../../components/table.js";
import { formatCount, formatNumber, formatRequests, formatFinePercent, getResourceLabel } from "../../format/amounts.js";

const TEAMS_PER_PAGE = 10;

const hasAmounts = (amounts) => Object.keys(amounts).length > 0;

// The sources come first, so that the many namespaces of one source cannot hide the other sources.
const compareTeams = (first, second) => (
  !second.namespace - !first.namespace || !first.waiting - !second.waiting
  || second.share - first.share
);

const renderName = ({ source, namespace }) => (namespace
  ? html`<span><span class="muted">${source}/</span>${namespace}</span>`
  : html`<strong>${source}</strong>`);

const renderShare = ({ share, resource }) => html`<span class="capacity">
  <span><strong>${formatFinePercent(share)}</strong>
    <span class="muted">${resource && getResourceLabel(resource)}</span></span>
  ${renderMeter(share)}
</span>`;

const COLUMNS = [
  { label: "Team", render: renderName },
  { label: "Weight", numeric: true, render: ({ weight }) => formatNumber(weight) },
  { label: "Share", render: renderShare },
  { label: "Entitled", numeric: true, render: ({ entitlement }) => formatFinePercent(entitlement) },
  { label: "Pending", numeric: true, render: ({ waiting }) => formatNumber(waiting) },
];
const IDLE_COLUMN = {
  label: "Idle reserved",
  numeric: true,
  render: ({ idle_reserved: idle }) => (hasAmounts(idle) ? formatRequests(idle) : NO_VALUE),
};

export function renderTeams(snapshot) {
  const { teams, idle_reserved: idle } = snapshot;
  if (!teams.length) return nothing;
  const offset = getPageOffset(TEAMS_PER_PAGE);
  const omitted = snapshot.team_count - teams.length;
  const table = renderTable({
    label: "Teams",
    columns: hasAmounts(idle) ? [...COLUMNS, IDLE_COLUMN] : COLUMNS,
    rows: [...teams].sort(compareTeams).slice(offset, offset + TEAMS_PER_PAGE),
  });
  return renderCard({
    title: "Teams",
    actions: hasAmounts(idle) ? `${formatRequests(idle)} reserved and idle` : nothing,
    flush: true,
    body: html`${table}${renderPager({ count: teams.length, pageSize: TEAMS_PER_PAGE })}
      <p class="comparison-note muted small">
        Shares count only elected pods. For all pods, open Usage.
        ${snapshot.fair_sharing
          ? "Freed capacity goes to the waiting team with the smallest share for its weight."
          : "Fair sharing is off, so entitlements have no effect."}
        ${omitted ? html`<code>mcs status -o wide</code> lists
          ${formatCount(omitted, "more team")}.` : nothing}
      </p>`,
  });
}
