// The time line: what ran in each cluster and what waited, with what happened to them.
import { html, svg, nothing } from "./lit-html.js";
import { colour, coloured } from "./colours.js";
import { moments, running, told } from "./moments.js";
import { begin, end, line, model, zoom } from "./model.js";
import { go } from "./player.js";
import { other } from "./whatif.js";
import { pods, time } from "./words.js";

const WIDTH = 1000;
const HEIGHT = 100;
const KEY_STEPS = 200; // of the arrow keys, from end to end
const MINUTE = 60000;
const SPANS = [["1 min", MINUTE], ["10 min", 10 * MINUTE], ["1 h", 60 * MINUTE], ["1 day", 1440 * MINUTE], ["1 week", 10080 * MINUTE]];
const LETTER = 6.6; // pixels of a flag, about

// The drawn part of the past: it moves only if the moment would be outside.
function part() {
  const [first, last] = [begin(), Math.max(end(), begin() + 1)];
  const at = model.at ?? last;
  const wide = Math.min(model.span, last - first);
  if (model.at === null || at < model.left || at > model.left + wide) model.left = at - wide / 2;
  model.left = Math.max(first, Math.min(model.left, last - wide));
  return [model.left, model.left + wide];
}

// An area between two lines of steps; each value holds until the next x.
function outline(x, lower, upper) {
  const there = upper.map((y, step) => `V${y}H${x[step + 1]}`).join("");
  const back = lower.map((y, step) => `V${y}H${x[step]}`).reverse().join("");
  return `M${x[0]} ${lower[0]}${there}${back}Z`;
}

// From the bottom: other clusters, those of the legend from its end on, and what waited.
function layers(samples) {
  if (model.only) return [[colour(model.only), samples.map((each) => running(each))]];
  const named = coloured();
  const own = samples.map((each) => named.map((name) => each[2][name] || 0));
  return [[colour(""), samples.map((each, at) => running(each) - own[at].reduce((total, count) => total + count, 0))],
    ...named.map((name, place) => [colour(name), own.map((each) => each[place])]).reverse(),
    ["var(--wait)", samples.map((each) => each[1])]];
}

function areas(samples, most, place) {
  const x = [...samples.map((each) => place(each[0])), WIDTH];
  const height = (count) => HEIGHT - (count / most) * (HEIGHT - 4);
  let counts = samples.map(() => 0);
  return layers(samples).map(([fill, values]) => {
    const lower = counts.map(height);
    counts = counts.map((count, at) => count + values[at]);
    return svg`<path d=${outline(x, lower, counts.map(height))} .style=${`fill:${fill}`}></path>`;
  });
}

// What happened, above its place, as far as there is room.
function flags(found, place) {
  const wide = Math.max(document.documentElement.clientWidth - 32, 1);
  let free = 0;
  return found.map((each) => {
    const [text, left] = [told(each), (place(each.ms) / WIDTH) * wide];
    const begins = Math.min(left, wide - text.length * LETTER);
    if (begins < free) return nothing;
    free = begins + text.length * LETTER + 12;
    return html`<span .style=${`left:${begins}px`}>${text}</span>`;
  });
}

// Which part of the past is drawn; the shorter, the finer a moment can be chosen.
export function spans() {
  const found = SPANS.filter((each) => each[1] < end() - begin() || each[1] === model.span);
  return found.length ? html`<label>show <select @change=${(event) => zoom(Number(event.target.value))}>
    <option value="Infinity">all</option>${found.map(([name, ms]) => html`<option value=${ms} ?selected=${ms === model.span}>${name}</option>`)}
  </select></label>` : nothing;
}

export function timeline() {
  const [from, to] = part();
  const { samples } = line();
  const place = (ms) => Math.max(0, Math.min(WIDTH, ((ms - from) / (to - from)) * WIDTH));
  const at = model.at ?? to;
  const found = moments().filter((each) => each.ms >= from && each.ms <= to);
  const within = (all) => all.filter((each, step) => each[0] <= to && (all[step + 1] || [to])[0] >= from);
  const [seen, second] = [within(samples), other()];
  const below = second ? within(second.line) : [];
  const most = Math.max(0, ...[...seen, ...below].map((each) => running(each) + (model.only ? 0 : each[1])));
  const drawn = (all) => (all.length ? areas(all, Math.max(1, most), place) : nothing);
  const bar = (ms, kind) => svg`<line class=${kind} x1=${place(ms)} x2=${place(ms)} y1="0" y2=${HEIGHT}></line>`;
  const press = (event) => {
    const way = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 }[event.key];
    if (!way) return;
    event.preventDefault();
    go(Math.round(at + (way * (to - from)) / KEY_STEPS));
  };
  return html`<div class="flags" aria-hidden="true">${flags(found, place)}</div>
    <div class=${second ? "past two" : "past"}>
      <svg viewBox="0 0 ${WIDTH} ${HEIGHT}" preserveAspectRatio="none" aria-hidden="true">
        ${second ? svg`<g transform="scale(1 .48)">${drawn(seen)}</g><g transform="translate(0 52) scale(1 .48)">${drawn(below)}</g>` : drawn(seen)}
        ${found.filter((each) => each.clusters).map((each) => bar(each.ms, "mark"))}${bar(at, "at")}
      </svg>
      <input type="range" min=${Math.floor(from)} max=${Math.ceil(to)} step="1" .value=${String(at)} aria-label="Moment"
        aria-valuetext=${model.at === null ? "now" : time(at)} @keydown=${press}
        @input=${(event) => go(Number(event.target.value))}>
    </div>
    ${second ? html`<p class="ends"><span>above: what happened; below: <bdi>${second.name}</bdi></span></p>` : nothing}
    <p class="ends"><span>${time(from)}</span><span>${most ? `up to ${pods(most)}` : "no elected pod"}</span><span>${time(to, from)}</span></p>`;
}
