// Form controls. Each option is a pair of a value and its text.
import { html } from "../lit-html.js";
import { renderIcon } from "./icons.js";

// Render a row of buttons. `selected` is the value of the pressed button, or a list of values.
export function renderSegments({ label, options, selected, onSelect }) {
  return html`<div class="segments" role="group" aria-label=${label}>
    ${options.map(([value, text]) => html`
      <button type="button" data-key="${label} ${value}"
        aria-pressed=${[selected].flat().includes(value)}
        @click=${() => onSelect(value)}>${text}</button>`)}
  </div>`;
}

export function renderSelect({ label, options, selected, onSelect }) {
  return html`<select aria-label=${label} @change=${(event) => onSelect(event.target.value)}>
    ${options.map(([value, text]) => html`
      <option value=${value} .selected=${value === selected}>${text}</option>`)}
  </select>`;
}

export function renderSearchField({ label, placeholder = label, value, onInput }) {
  return html`<span class="search-field">
    ${renderIcon("search")}
    <input type="search" aria-label=${label} placeholder=${placeholder} autocomplete="off"
      spellcheck="false" maxlength="300" .value=${value ?? ""}
      @input=${(event) => onInput(event.target.value)}>
  </span>`;
}
