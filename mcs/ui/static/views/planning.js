// The Planning view, which simulates a manifest or a changed federation without changing anything.
import { html, nothing } from "../lit-html.js";
import { renderPageHeader } from "../components/page.js";
import { linkTo, route } from "../core/router.js";
import { renderAsk } from "./planning/ask.js";
import { renderWhatIf } from "./planning/what-if.js";

const ASK = {
  name: "ask",
  title: "Check a manifest",
  question: "Would these pods start, and where?",
  render: renderAsk,
};
const WHAT_IF = {
  name: "what-if",
  title: "What-if",
  question: "What would another policy, capacity or load change?",
  render: renderWhatIf,
};

export function renderPlanning(snapshot) {
  const tool = route.tool === WHAT_IF.name ? WHAT_IF : ASK;
  return html`
    ${renderPageHeader({
      title: "Planning",
      description: "Simulate the scheduler. Nothing changes in your clusters.",
    })}
    <nav class="planning-tabs" aria-label="Tools">
      ${[ASK, WHAT_IF].map(({ name, title, question }) => html`
        <a href=${linkTo({ tool: name })} aria-current=${name === tool.name ? "page" : nothing}>
          <strong>${title}</strong><span class="small">${question}</span>
        </a>`)}
    </nav>
    ${tool.render(snapshot)}`;
}
