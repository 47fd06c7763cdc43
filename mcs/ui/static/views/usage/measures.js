// The numeric columns of the Usage view's tables.
//
// A measure is {key, label, read(row), format(value)}. Its key is the name of a resource, by which
// links sort the tables.
import {
  formatAmount, formatNumber, getResourceLabel, sortResources,
} from "../../format/amounts.js";

// The units of time, and how many of each make an hour.
const TIME_UNITS = [["hours", 1], ["minutes", 60], ["seconds", 3600]];

// Hours have two decimals, as in `mcs usage`.
const formatDecimals = new Intl.NumberFormat(
  "en", { minimumFractionDigits: 2, maximumFractionDigits: 2 },
).format;

// Unlike a resource such as ephemeral-storage, a device has its vendor's domain in its name.
const isDevice = (name) => name.includes("/");
const listNames = (objects) => sortResources([...new Set(objects.flatMap(Object.keys))]);

// The tables open sorted by their first measure.
function moveToFront(measures, key) {
  return measures.sort((first, second) => (second.key === key) - (first.key === key));
}

// List a measure for each GPU model, or none if no model is known. `field` maps the models of a row
// to amounts. The server uses the name of the resource for a model that it does not know.
export function listModelMeasures(rows, field, format = formatDecimals) {
  const models = listNames(rows.map((row) => row[field]));
  return models.every(isDevice) ? [] : models.map((model) => ({
    key: `model:${model}`,
    label: isDevice(model) ? `${getResourceLabel(model)}, unknown model` : model,
    read: (row) => row[field][model] ?? 0,
    format,
  }));
}

// List the measures for rows of resource hours. A short period is shown in minutes or seconds.
// GPUs come first, as in `mcs usage`. If no accelerator was used, the scarcest resource does.
export function listHourMeasures(rows, scarcest) {
  const largest = rows.reduce((most, row) => Math.max(most, row.core_hours, row.pod_hours), 0);
  const [unit, perHour] = TIME_UNITS.find(([, count]) => largest * count >= 1) ?? TIME_UNITS.at(-1);
  const format = (hours) => (
    hours > 0 && hours * perHour < 0.01 ? "< 0.01" : formatDecimals(hours * perHour)
  );
  // A large total would not fit into its card with decimals.
  const formatTotal = (hours) => (
    hours * perHour < 1000 ? format(hours) : formatNumber(hours * perHour)
  );
  const create = (key, name, read) => (
    { key, label: `${name} ${unit}`, read, format, formatTotal }
  );
  const accelerators = listNames(rows.map((row) => row.accelerator_hours)).map((name) => (
    create(name, getResourceLabel(name), (row) => row.accelerator_hours[name] ?? 0)
  ));
  // The sum of all whole GPUs needs a column only if several kinds of GPU were used.
  const allGpus = create("gpus", "Total GPU", (row) => row.gpu_hours);
  const onlyKind = accelerators.find(({ key, read }) => (
    key.endsWith("/gpu") && rows.every((row) => read(row) === row.gpu_hours)
  ));
  const first = rows.some(allGpus.read) ? onlyKind ?? allGpus : accelerators[0];
  return moveToFront([
    ...(first === allGpus ? [allGpus] : []),
    ...accelerators,
    create("cpu", "CPU core", (row) => row.core_hours),
    create("memory", "Memory GiB", (row) => row.memory_gib_hours),
    create("pods", "Pod", (row) => row.pod_hours),
  ], first?.key ?? scarcest);
}

// List the measures for rows of requests. Accelerators come first, as they do for hours.
export function listRequestMeasures(rows, scarcest) {
  const standard = new Map([["cpu", "CPU cores"], ["memory", "Memory"], ["pods", "Pods"]]);
  const others = listNames(rows.map((row) => row.requests)).filter((name) => !standard.has(name));
  const first = others.includes(scarcest) ? scarcest : others.find(isDevice) ?? scarcest;
  return moveToFront([...others, ...standard.keys()].map((name) => ({
    key: name,
    label: standard.get(name) ?? getResourceLabel(name),
    read: (row) => row.requests[name] ?? 0,
    format: (amount) => formatAmount(name, amount),
  })), first);
}
