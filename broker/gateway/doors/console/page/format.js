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
export const span = (ms = 0) => rounded(ms < 10 ? ms : Math.round(ms), DURATIONS);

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

/** A text of the cluster, with its UTC times in the reader's zone. */
export const withLocalTimes = (text) =>
  text?.replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d(?::\d\d)?) UTC/g, (whole, day, clock) => {
    const ms = Date.parse(`${day}T${clock}Z`);
    return ms ? time(ms).textContent : whole;
  });

/** Indents a JSON object or array without parsing its values, so numbers keep every digit. Other text is unchanged. */
export function indented(text) {
  try {
    if (typeof JSON.parse(text) !== "object") {
      return text;
    }
  } catch {
    return text;
  }
  let [depth, inString] = [0, false];
  const newLine = (step) => {
    depth += step;
    return `\n${"  ".repeat(Math.min(depth, 20))}`;
  };
  return text.replace(/\\.|[{[]\s*[}\]]|["{}[\],:]|\s+/g, (token) => {
    inString = token === '"' ? !inString : inString;
    if (inString || token === '"') {
      return token;
    }
    if ("{[,".includes(token)) {
      return token + newLine(token === "," ? 0 : 1);
    }
    if ("}]".includes(token)) {
      return newLine(-1) + token;
    }
    return token === ":" ? ": " : token.replace(/\s/g, "");
  });
}

const TRACEBACK = "Traceback (most recent call last):";
const EXCEPTION = /^(Exception in thread |panic: |[\w.$]*(Error|Exception)(:|$| \[)|[\w.$]+\.[A-Z][\w$]*: )/;

function pythonException(error) {
  const tail = error
    .split("\n[... truncated ...]\n")
    .at(-1)
    .replace(/^ *\| /gm, "");
  const afterFrames = [...tail.matchAll(/^ {2}File ".*\n(?: .*\n)*(\S.*)/gm)].at(-1)?.[1];
  return afterFrames ?? error.match(/^(?!(debug|info|warn|warning|error):)[\w.]+(: .*|$)/im)?.[0];
}

/** Whether the lines after the exception may be a command's output. */
const endsWithOutput = ([first, ...rest], exception) =>
  /^[\w.$]+: Command failed/.test(exception) ||
  (first.trimEnd() !== exception.trimEnd() &&
    !first.endsWith(TRACEBACK) &&
    !exception.endsWith(":") &&
    !rest.some((line) => /^[Cc]aused by/.test(line)));

/** The first line of an error's exception, or else its last unindented line: see proto/error_name.h. */
export function errorLine(error = "") {
  const lines = error.split(/\r?\n/);
  const trace = lines.findIndex((line) => /^(\s+at |goroutine \d|[Cc]aused by)/.test(line));
  const before = lines.slice(0, trace > 0 ? trace : undefined);
  const exception =
    (error.includes(TRACEBACK) && pythonException(lines.join("\n"))) ||
    (trace > 0 && before.findLast((one) => EXCEPTION.test(one)));
  const last = before.findLast((one) => /^\S/.test(one)) ?? error.trim();
  const line = exception && !endsWithOutput(lines, exception) ? exception : last;
  return line.length > 200 ? `${line.slice(0, 200)}…` : line;
}
