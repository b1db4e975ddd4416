// Read and check a file of definitions. Each error names its line. The nodes alone can judge patterns, filters and
// calendars; `holdfast apply` checks those in advance too.
import { DURATIONS, exact, SIZES } from "./format.js";

export const FORMAT = 1;
const NAME = /^\w[\w.:/-]{0,127}$/;
const NAME_RULE = "has 1 to 128 letters, digits and . _ - : / and begins with a letter, a digit or _";
const RIGHTS = ["send", "receive", "manage", "cluster", "schedule"];
const TOKEN = /[ \t\r\n]*("|-?\d[\d.eE+-]*|true|false|null|\/[/*]|.|$)/suy;
const SLIPS = [
  [/^(#|\/[/*])$/, "JSON has no comments"],
  [/^['\u2018-\u201f\u00ab\u00bb]$/, 'use straight double quotes (")'],
  [/^[\s\u200b-\u200f\u2060]$/, "replace the no-break space or invisible character with a plain space"],
  [/^$/, "the file ends too early"],
];

/** For each section: the name of an entry, the fields that identify it, its other fields, and its own sections. */
const KINDS = {
  policies: ["policy", ["pattern"], ["attributes", "limit", "priority", "override"]],
  queues: ["queue", ["name"], ["attributes", "labels"]],
  topics: [
    "topic",
    ["name"],
    ["labels", "check_after", "check_interval", "check_max", "max_held", "access"],
    ["subscriptions"],
  ],
  subscriptions: ["subscription", ["queue"], ["filter", "where", "fallback", "labels"]],
  recurring: ["rule", ["queue", "key"], ["every", "cron", "zone", "catch_up", "overlap", "until", "count", "template"]],
  push: ["push target", ["queue"], ["url", "timeout", "format", "content_type", "reject_on", "breaker", "unsigned"]],
  users: ["user", ["user"], ["disabled", "limit"], ["grants"]],
  grants: ["grant", ["scope"], ["rights"]],
};
const SECTIONS = ["policies", "queues", "topics", "recurring", "push", "users"];

const places = new WeakMap(); // for each object and array: the line of each field, and its own under undefined
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

export function problem(holder, field, text) {
  const lines = places.get(holder);
  return new Error(`Line ${lines?.get(field) ?? lines?.get(undefined) ?? 1}: ${text}`);
}

/** JSON.parse keeps no lines, takes the last of two equal fields, and words its errors differently in each browser. */
function parse(text) {
  let [at, line, token] = [0, 1, ""];
  const fail = (cause, where = line) => {
    throw new Error(`Line ${where}: ${cause}.`);
  };
  const unexpected = (wanted) =>
    fail(SLIPS.find(([pattern]) => pattern.test(token))?.[1] ?? `the file must be JSON, with ${wanted} here`);
  function next() {
    TOKEN.lastIndex = at;
    const [whole, found] = TOKEN.exec(text);
    line += whole.split("\n").length - 1;
    at += whole.length;
    token = found;
    if (token === '"') {
      const start = at - 1;
      while (at < text.length && text[at] !== '"') {
        at += text[at] === "\\" ? 2 : 1;
      }
      token = text.slice(start, ++at);
    }
  }
  function scalar(wanted) {
    let parsed;
    try {
      parsed = JSON.parse(token);
    } catch {
      unexpected(token.startsWith('"') ? "a string that is closed on its line and has valid escapes" : wanted);
    }
    // A Number would round it.
    return /^-?\d+$/.test(token) && !Number.isSafeInteger(parsed) && JSON.rawJSON ? JSON.rawJSON(token) : parsed;
  }
  function fieldName(lines) {
    const name = token.startsWith('"') ? scalar() : unexpected("a field name in double quotes");
    if (lines.has(name)) {
      fail(`the field ${name} is given twice`);
    }
    lines.set(name, line);
    next();
    if (token !== ":") {
      unexpected("a colon");
    }
    next();
    return name;
  }
  function value() {
    const end = { "{": "}", "[": "]" }[token];
    if (!end) {
      return scalar("a value");
    }
    const lines = new Map([[undefined, line]]);
    const items = [];
    for (next(); token !== end; ) {
      items.push(end === "]" ? value() : [fieldName(lines), value()]);
      next();
      const commaLine = line;
      if (token === ",") {
        next();
        if (token === end) {
          fail("remove the trailing comma", commaLine);
        }
      } else if (token !== end) {
        unexpected(`a comma or ${end}`);
      }
    }
    const container = end === "]" ? items : Object.fromEntries(items);
    places.set(container, lines);
    return container;
  }
  next();
  const root = value();
  next();
  return token === "" ? root : unexpected("nothing more");
}

function decode(bytes) {
  try {
    if (!bytes.includes(0)) {
      return new TextDecoder("utf-8", { fatal: true }).decode(bytes); // drops a byte order mark
    }
  } catch {
    // Reported below.
  }
  throw new Error("The file is not UTF-8 text: save it as UTF-8.");
}

/** Only a number, or one number with a unit, is compared with the bounds. */
function checkAttribute({ name, type, choices, low, high }, value) {
  if (type === "BOOL" || type === "ENUM") {
    const fits = typeof value === (type === "BOOL" ? "boolean" : "string") && Object.hasOwn(choices, value);
    return fits ? "" : `${name} must be one of ${Object.keys(choices).join(", ")}`;
  }
  if (type === "TEXT") {
    return typeof value === "string" || name === "retry_steps" ? "" : `${name} must be a string`;
  }
  const units = { MS: DURATIONS, BYTES: SIZES }[type];
  const [, digits, unit] = /^(-?\d+)([a-z]*)$/i.exec(value?.rawJSON ?? value) ?? [];
  const amount = digits * (unit ? units?.find(([one]) => one === unit)?.[1] : 1);
  const isAmount = typeof value === "string" ? /^\s*\d/.test(value) && type !== "COUNT" : typeof value === "number";
  if ((isAmount || value.rawJSON) && !(amount < low || amount > high)) {
    return "";
  }
  const shown = (number) => (units && Number.isSafeInteger(number) ? exact(number, units) : number);
  return `${name} must be from ${shown(low)} to ${shown(high)}`;
}

function checkValues(entry, settings, fail) {
  for (const field of ["attributes", "labels", "template"]) {
    if (!isObject(entry[field] ?? {})) {
      fail(entry, field, `${field} must be an object`);
    }
  }
  for (const field of ["override", "fallback", "disabled"]) {
    if (typeof (entry[field] ?? false) !== "boolean") {
      fail(entry, field, `${field} must be true or false`);
    }
  }
  for (const field of ["limit", "priority", "count", "check_max", "max_held"]) {
    if (!Number.isInteger(entry[field] ?? 0) || entry[field] < 0) {
      fail(entry, field, `${field} must be a whole number`);
    }
  }
  for (const [name, value] of Object.entries(entry.attributes ?? {})) {
    const setting = settings.find((one) => one.name === name);
    const cause = setting ? value !== null && checkAttribute(setting, value) : `there is no attribute ${name}`;
    if (cause) {
      fail(entry.attributes, name, cause);
    }
  }
  for (const [name, value] of Object.entries(entry.labels ?? {})) {
    if (typeof (value ?? "") !== "string") {
      fail(entry.labels, name, `label ${name} must be a string`);
    }
  }
  const { scope, rights, key, template, every, cron } = entry;
  if (scope && scope !== "*" && !NAME.test(scope.replace(/\*$/, ""))) {
    fail(entry, "scope", "a scope is a name, or the beginning of names followed by *");
  }
  if (scope && !(rights > 0 && rights < 32) && ![rights].flat().every((right) => RIGHTS.includes(right))) {
    fail(entry, "rights", `rights must be an array of ${RIGHTS.join(", ")}`);
  }
  if (key && (!template || !every === !cron)) {
    fail(entry, "key", "a rule needs a template, and either every or cron");
  }
}

function checkFields(holder, fields, what) {
  const unknown = Object.keys(holder).find((field) => !fields.includes(field));
  if (unknown !== undefined) {
    throw problem(holder, unknown, `unknown field ${unknown}: a ${what} has ${fields.join(", ")}.`);
  }
}

/** Also sets a missing section to []. */
function checkSection(holder, section, settings) {
  const [kind, keys, fields, inner = []] = KINDS[section];
  const seen = new Set();
  holder[section] ??= [];
  if (!Array.isArray(holder[section]) || !holder[section].every(isObject)) {
    throw problem(holder, section, `${section} must be an array of objects.`);
  }
  for (const entry of holder[section]) {
    const id = keys.map((key) => entry[key]).join(" ") + (entry.override ? " (override)" : "");
    const fail = (where, field, cause) => {
      throw problem(where, field, `${kind} ${id}: ${cause}.`);
    };
    checkFields(entry, [...keys, ...fields, ...inner], kind);
    for (const key of keys) {
      if (typeof entry[key] !== "string" || entry[key] === "") {
        throw problem(entry, key, `a ${kind} needs ${key}, a string.`);
      }
      if (["name", "queue", "user"].includes(key) && !NAME.test(entry[key])) {
        fail(entry, key, `a name ${NAME_RULE}`);
      }
    }
    if (seen.has(id)) {
      fail(entry, keys[0], "it is defined twice");
    }
    seen.add(id);
    checkValues(entry, settings, fail);
    for (const one of inner) {
      checkSection(entry, one, settings);
    }
  }
}

function checkCycles(queues) {
  const targets = new Map(queues.map(({ name, attributes }) => [name, attributes?.dead_letter]));
  for (const { name, attributes } of queues) {
    for (let [target, steps] = [attributes?.dead_letter, 1]; target; target = targets.get(target), steps++) {
      if (steps > 64) {
        throw problem(attributes, "dead_letter", `queue ${name}: its dead-letter queues form a cycle or are too many.`);
      }
    }
  }
}

/** See is_from_console in broker/tool/definitions/tool_apply.c. */
function isFromConsole(file, settings) {
  const amounts = settings.filter(({ type }) => type === "MS" || type === "BYTES");
  return (
    !("recurring" in file) &&
    ["holdfast_definitions", "queues", "topics", "users", "policies"].every((field) => field in file) &&
    Array.isArray(file.queues) &&
    file.queues.every((one) => one?.attributes && amounts.every(({ name }) => typeof one.attributes[name] !== "string"))
  );
}

/** The checked definitions, with every section and `fromConsole`. `settings` is the table of queue attributes. */
export function readDefinitions(bytes, settings) {
  const file = parse(decode(bytes).replace(/\r\n?/g, "\n"));
  if (!isObject(file)) {
    throw new Error('Line 1: the file must hold an object, as in {"queues": [...]}.');
  }
  checkFields(file, ["holdfast_definitions", "prefix", ...SECTIONS], "file of definitions");
  if ((file.holdfast_definitions ?? FORMAT) !== FORMAT) {
    throw problem(file, "holdfast_definitions", `this release reads only format ${FORMAT}.`);
  }
  const fromConsole = isFromConsole(file, settings);
  for (const section of SECTIONS) {
    checkSection(file, section, settings);
  }
  checkCycles(file.queues);
  return { ...file, fromConsole };
}
