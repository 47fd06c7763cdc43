// The tooltip of elements with the attribute `data-tooltip`. Unlike the browser's own tooltip, it
// appears at once, and also for the keyboard focus.

const MARGIN_PX = 8;

const tooltip = document.createElement("p");
tooltip.className = "tooltip";
tooltip.hidden = true;
// Screen readers get the same text from the element's label.
tooltip.ariaHidden = "true";
document.body.append(tooltip);

let anchor = null;

// Move the tooltip to its element, and update its text. Call this function after each render.
export function updateTooltip() {
  tooltip.hidden = !anchor?.isConnected;
  if (tooltip.hidden) return;
  tooltip.textContent = anchor.dataset.tooltip;
  tooltip.style.left = "0";
  const box = anchor.getBoundingClientRect();
  const { width, height } = tooltip.getBoundingClientRect();
  const maxLeft = document.documentElement.clientWidth - width - MARGIN_PX;
  const left = Math.max(MARGIN_PX, Math.min(box.left + (box.width - width) / 2, maxLeft));
  const above = box.top - height - MARGIN_PX;
  tooltip.style.left = `${left}px`;
  tooltip.style.top = `${above > 0 ? above : box.bottom + MARGIN_PX}px`;
}

function setAnchor(element) {
  anchor = element?.closest?.("[data-tooltip]");
  updateTooltip();
}

addEventListener("pointerover", (event) => setAnchor(event.target));
addEventListener("focusin", (event) => setAnchor(event.target));
addEventListener("focusout", () => setAnchor(null));
addEventListener("keydown", (event) => event.key === "Escape" && setAnchor(null));
addEventListener("scroll", updateTooltip, { passive: true });
