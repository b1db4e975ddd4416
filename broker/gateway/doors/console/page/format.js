// Numbers, sizes, durations and times, as people read them.
import { node } from "./dom.js";

export const DURATIONS = Object.entries({ d: 86400000, h: 3600000, m: 60000, s: 1000, ms: 1 });
export const SIZES = Object.entries({ TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 1024, B: 1 });

const numbers = new Intl.NumberFormat(undefined, { maximumFractionDigits: 1 });
const clocks = new Intl.DateTimeFormat(undefined, { timeStyle: "medium" });
const dates = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

export const count = (number = 0) => numbers.format(number);
export const some = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

function rounded(number, units) {
  const [unit, size] = units.find(([, least]) => number >= least) ?? units.at(-1);
  return `${count(number / size)}\u00a0${unit === "m" ? "min" : unit}`;
}
export const bytes = (number = 0) => rounded(number, SIZES);
export const span = (ms = 0) => rounded(ms, DURATIONS);

/** Not rounded, and as the API reads it: "90s". */
export function exact(number, units) {
  const [unit, size] = units.find(([, one]) => number % one === 0);
  return number === 0 ? "0" : `${number / size}${unit}`;
}

/** In the reader's zone, with its date unless that is today; the exact time on hover. */
export function time(ms) {
  if (!ms) {
    return "";
  }
  const at = new Date(ms);
  const today = at.toDateString() === new Date().toDateString();
  return node("time", { datetime: at.toISOString(), title: at.toISOString() }, (today ? clocks : dates).format(at));
}
