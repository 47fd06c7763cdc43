// What the page knows and what it shows: the present, or a moment of the past, and what was chosen.

const LOOK_MS = 2000; // between two looks at the time line
const LATE_MS = 20000; // what it may lack, at most
const SHIFTS = 50; // the present moves out of a drawn part in so many steps,
const SHIFT_MS = 10000; // at least so long
const MINUTE_MS = 60000;
const AGAIN_MS = 5000; // after which a refused question is asked again

// Text without the signs by which it would turn round what stands beside it.
const straight = (text) => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, "\ufffd");
const read = (json) => JSON.parse(straight(json));

export const model = {
  now: null, // the newest news
  past: null, // the picture of the chosen moment
  at: null, // that moment (Unix ms); null: the present
  line: { samples: [], marks: [], gap_ms: 0, begins_ms: 0 },
  span: Infinity, // how much of the past is drawn
  left: 0, // where that begins
  over: false, // whether the page tells what was held in all that time
  only: "", // the chosen cluster, to which the time line and the jumps keep,
  space: "", // or a source and its namespace
  led: { at: null, text: "" }, // where the last jump led, and what happened there
  pod: null, // the chosen pod: {source, namespace, name}
  story: null, // as `mcs why --json`, at that moment; or {error}
  events: [], // of the pod, up to the present
  behind: false, // whether somebody asked for the events behind verdicts
  error: "",
  connected: true,
  refused: "", // why the server sends this page no news
  draw: () => {},
};

export const shown = () => (model.at === null ? model.now && model.now.picture : model.past);
export const begin = () => model.line.begins_ms || end();
export const end = () => (model.now ? model.now.picture.time_ms : 0);
export const id = (pod) => [pod.source, pod.namespace, pod.name].join("/");

async function ask(what, parameters = {}) {
  const response = await fetch(`api/${what}?${new URLSearchParams(parameters)}`);
  const data = read(await response.text());
  if (!response.ok) throw new Error(straight(data.error));
  return data;
}

// Return the reason for which the server refused a request.
async function refusal(response) {
  const text = await response.text();
  return response.headers.get("Content-Type")?.startsWith("application/json") ? read(text).error : straight(text);
}

// Ask what takes long. `tell` gets its progress, `signal` takes the question back.
export async function question(what, parameters, body, tell, signal) {
  const response = await fetch(`api/${what}?${new URLSearchParams(parameters)}`, { method: "POST", body, signal });
  if (!response.ok) throw new Error(await refusal(response));
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + part.value).split("\n");
    rest = lines.pop();
    for (const each of lines.map(read)) {
      if (each.error) throw new Error(each.error);
      if (each.answer) return each.answer;
      tell(each.progress);
    }
  }
  throw new Error("mcs ui ended before the answer was there: start it again");
}

// Moments have whole milliseconds here: each includes what happened within it.
const whole = (ms) => new Date(ms).toISOString().replace("Z", "999999Z");
const moment = (ms) => ({ at: whole(ms) });
const then = () => (model.at === null || (model.now.read === 1 && model.at >= end()) ? {} : moment(model.at));

// Do one work at a time. The newest wish counts: those that came meanwhile are left out.
function newest(work) {
  let [wanted, busy] = [false, false];
  return async () => {
    wanted = true;
    if (busy) return;
    busy = true;
    while (wanted) {
      wanted = false;
      await work();
      model.draw();
    }
    busy = false;
  };
}

const find = newest(async () => {
  if (model.at === null) return;
  let [picture, error] = [model.past, ""];
  try {
    picture = await ask("moment", then());
  } catch (problem) {
    error = problem.message;
  }
  if (model.at !== null) [model.past, model.error] = [picture, error];
});

// Answers that are asked for when somebody needs them: the newest, and whether it is the one for these parameters.
function asked(what) {
  let [wanted, known, answer] = ["", "", null];
  const find = newest(async () => {
    const now = wanted;
    try {
      [answer, known] = [await ask(what, JSON.parse(now)), now];
    } catch {
      setTimeout(() => { wanted = ""; }, AGAIN_MS);
    }
  });
  return (parameters) => {
    const key = JSON.stringify(parameters);
    if (key !== wanted) {
      wanted = key;
      find();
    }
    return [answer, known === key];
  };
}

const compared = asked("moment");
const nearer = asked("line");
const used = asked("usage");
const foretold = asked("forecast");
const scores = asked("policies");

export const policies = () => scores({})[0] || [];

// When the first pods that wait now will start, and the chosen one; asked once a minute.
export const forecasts = () => foretold({ uid: model.story?.uid || "", minute: Math.floor(end() / MINUTE_MS) })[0] || { pods: {} };

// The picture of a moment to compare with: undefined until it is there, null before the log begins.
export function pictured(ms) {
  if (ms < begin()) return null;
  const [picture, current] = compared(moment(ms));
  return current ? picture : undefined;
}

// The drawn part of the past, as parameters. While time passes, they change now and then only.
export function drawn() {
  const wide = Math.min(model.span, end() - begin());
  const step = model.at === null ? Math.max(wide / SHIFTS, SHIFT_MS) : 1;
  const [from, to] = [model.left, model.left + wide].map((ms) => whole(Math.max(begin(), Math.floor(ms / step) * step)));
  return model.left + wide < end() ? { from, to } : { from, until: to }; // without `to`, it is up to now
}

// The time line, finer where it is drawn.
export function line() {
  const [near] = model.span < Infinity && model.line.begins_ms ? nearer(drawn()) : [null];
  if (!near || !near.samples.length) return model.line;
  const [first, last] = [near.samples[0][0], near.samples[near.samples.length - 1][0]];
  return { ...model.line, samples: [...model.line.samples.filter((each) => each[0] < first), ...near.samples, ...model.line.samples.filter((each) => each[0] > last)] };
}

// Who held what in the drawn part of the past.
export const usage = () => (model.line.begins_ms ? used(drawn())[0] : null);

const tell = newest(async () => {
  const { pod, at, behind } = model;
  if (!pod) return;
  const answer = (when) => ask("pod", { cluster: pod.source, pod: `${pod.namespace}/${pod.name}`, ...when, ...(behind && { behind }) })
    .then((stories) => stories.pop(), (problem) => ({ error: problem.message }));
  const story = await answer(then());
  if (model.pod !== pod) return;
  model.story = story;
  if (at !== null && model.events.length) return;
  model.draw();
  const later = at === null ? story : await answer({});
  if (model.pod === pod) model.events = later.events || [];
});

// Show the moment `ms`; null: the present.
export async function show(ms) {
  if (model.at === null) model.past = shown(); // until the answer is there
  model.at = ms;
  model.error = "";
  model.draw();
  keep();
  await find();
  tell();
}

// Show the story of a pod; null: of none.
export function choose(pod) {
  Object.assign(model, { pod, story: null, events: [] });
  keep();
  model.draw();
  tell();
}

// Keep to a cluster, or to a namespace of one; to what was chosen before: to all again.
export function keepTo(cluster, space = "") {
  const again = model.only === cluster && model.space === space;
  [model.only, model.space] = again ? ["", ""] : [cluster, space];
  keep();
  model.draw();
}

// Whether what pods of a namespace hold in a cluster belongs to what was chosen.
export const chosen = (each) => (!model.only || each.source === model.only || each.target === model.only)
  && (!model.space || model.space === `${each.source}/${each.namespace}`);

// Show the next decision, loss or wait of what was chosen, or the last one.
export async function jumpTo(forward) {
  const from = model.at === null ? {} : forward ? moment(model.at) : { at: new Date(model.at).toISOString() };
  const found = await ask("next", { ...from, ...(forward ? {} : { back: 1 }), ...(model.only ? { cluster: model.only } : { namespace: model.space }) }).catch(() => null);
  if (found) model.led = { at: found.time_ms, text: found.text };
  if (found || forward) await show(found && found.time_ms);
}

// Draw this much of the past.
export function zoom(ms) {
  model.span = ms;
  model.draw();
  keep();
}

// Tell what was held at the moment, or in all the time that is drawn.
export function tellOver(over) {
  model.over = over;
  keep();
  model.draw();
}

export function showBehind() {
  if (model.behind) return;
  model.behind = true;
  tell();
}

// The address names what is shown, so that a copied link opens exactly that.
export function keep() {
  const link = new URLSearchParams();
  if (model.at !== null) link.set("at", new Date(model.at).toISOString());
  if (model.span < Infinity) link.set("show", model.span / 1000);
  if (model.span < Infinity && model.at !== null) link.set("from", new Date(model.left).toISOString());
  if (model.over) link.set("held", "over");
  if (model.only) link.set("cluster", model.only);
  if (model.space) link.set("namespace", model.space);
  if (model.pod) link.set("pod", id(model.pod));
  history.replaceState(null, "", String(link) ? `#${link}` : location.pathname);
}

function open() {
  const link = new URLSearchParams(location.hash.slice(1));
  const [source, namespace, name] = (link.get("pod") || "").split("/");
  const at = Date.parse(link.get("at") || "");
  Object.assign(model, {
    pod: name ? { source, namespace, name } : null, story: null, events: [], only: link.get("cluster") || "", space: link.get("namespace") || "",
    span: Number(link.get("show")) * 1000 || Infinity, left: Date.parse(link.get("from") || "") || 0,
    over: link.get("held") === "over",
  });
  show(Number.isNaN(at) ? null : at);
}

// What changed since the last look: the time line, and the chosen pod.
async function look() {
  const { samples, gap_ms: gap } = model.line;
  const known = samples.length ? samples[samples.length - 1][0] : 0;
  if (end() - known >= Math.min(gap, LATE_MS)) {
    model.line = await ask("line").catch(() => model.line); // the page says when nobody answers
    model.draw();
  }
  if (model.at === null && model.story && Date.parse(model.story.time) < end()) await tell();
  setTimeout(look, LOOK_MS);
}

// The first news have a whole picture; later ones only what changed of it, and which clusters.
function merged(old, news) {
  const clusters = new Map((old ? old.picture.clusters : []).map((each) => [each.name, each]));
  (news.picture.clusters || []).forEach((each) => clusters.set(each.name, each));
  const picture = { ...(old && old.picture), ...news.picture };
  return { ...news, picture: { ...picture, clusters: picture.names.map((name) => clusters.get(name)) } };
}

// Begin: follow the present, and open what the address names.
export function start(draw) {
  model.draw = draw;
  follow(draw);
  addEventListener("hashchange", open);
}

function follow(draw) {
  const news = new EventSource("api/live");
  news.addEventListener("now", (event) => {
    const first = !model.now;
    const reading = !first && model.now.read < 1;
    model.now = merged(model.now, read(event.data));
    [model.connected, model.refused] = [true, ""];
    if (first) {
      open();
      look();
    }
    draw();
    if (reading && model.now.read === 1) {
      model.events = []; // they may have lacked the oldest
      tell();
    }
  });
  news.addEventListener("error", async () => {
    model.connected = false;
    // After an error status, an EventSource neither shows the response nor connects again.
    if (news.readyState === EventSource.CLOSED) {
      const response = await fetch("api/live").catch(() => null);
      model.refused = response?.status === 429 ? await refusal(response) : "";
      if (response?.ok) response.body.cancel();
      setTimeout(() => follow(draw), AGAIN_MS);
    }
    draw();
  });
}
