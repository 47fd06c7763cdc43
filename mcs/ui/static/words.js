// Times and amounts in words.
const two = (number) => String(number).padStart(2, "0");
// With its date, unless that is the one of a time that stands beside it.
export const time = (ms, beside = Date.now()) => {
  const date = new Date(ms);
  const clock = [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(":");
  return date.toDateString() === new Date(beside).toDateString() ? clock : `${date.toLocaleDateString()} ${clock}`;
};
// Made once, as that is slow: with none, one or two digits after the point.
const [whole, tenths, hundredths] = [0, 1, 2].map((digits) => new Intl.NumberFormat(undefined, { maximumFractionDigits: digits }).format);
export const number = (value) => (value < 10 ? hundredths : value < 100 ? tenths : whole)(value);
export const cores = (milli) => number(milli / 1000);
export const memory = (bytes) => (bytes ? `${number(bytes / 2 ** 30)} Gi` : "–");
export const pods = (count) => `${number(count)} ${count === 1 ? "pod" : "pods"}`;
export const sum = (counts) => counts.reduce((total, each) => total + each, 0);
export const held = (cluster) => sum(Object.values(cluster.pods)); // how many elected pods it has
export const waits = (picture) => sum(picture.waiting.map((each) => each.count));
export const lasted = (ms) => {
  const s = Math.round(ms / 1000);
  if (s < 120) return `${s} s`;
  if (s < 7200) return `${Math.round(s / 60)} min`;
  return s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
};
// Empty if it is unknown, or if the clock of its cluster is ahead.
export const since = (created, now) => (now >= Date.parse(created) ? lasted(now - Date.parse(created)) : "");
