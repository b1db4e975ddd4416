// Tasks of Celery and Django: their names and arguments, and the search by name. broker/tool/tool_task.c is the CLI's.
import { call } from "./call.js";
import { filter, PAGE_ROWS } from "./parts.js";

const SEARCH_STEPS = 64;

export const taskOf = ({ attributes }) => (typeof attributes?.task === "string" ? attributes.task : undefined);

/** JSON.parse, but where the browser can, JSON.stringify writes each number as it was. */
const parseExactly = (text) =>
  JSON.parse(text, (_, value, context) =>
    typeof value === "number" && JSON.rawJSON ? JSON.rawJSON(context.source) : value,
  );

/** Of Celery, only the text that its sender wrote for logs. The payload is never decoded. */
function argumentsOf({ headers, args, kwargs }) {
  if (headers?.task) {
    return [headers.argsrepr?.replace(/^[([](.*?),?[)\]]$/s, "$1"), headers.kwargsrepr !== "{}" && headers.kwargsrepr];
  }
  const named = Object.entries(kwargs).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return [...args.map((value) => JSON.stringify(value)), ...named];
}

/** As in `shop.charge(17, 'EUR')`. Nothing if the message is not a task. */
export function callOf(message) {
  try {
    const name = taskOf(message);
    const list = name && argumentsOf(parseExactly(message.body)).filter(Boolean).join(", ");
    return name && `${message.attributes.revoked ? "revoked: " : ""}${name}(${list})`;
  } catch {
    return undefined;
  }
}

export const taskFilter = (messages, task) => (task || messages.some(taskOf)) && filter("Task name", "task");

/** The shell pattern for the names that contain this text, in upper or lower case. */
function patternOf(text) {
  const literal = text.replace(/[*?[\\]/g, "\\$&");
  return `*${literal.replace(/[a-z]/gi, (letter) => `[${letter.toLowerCase()}${letter.toUpperCase()}]`)}*`;
}

/** The responses of `peek` or `failed-list`, with only the tasks whose name contains `task`, if that is given. */
export async function* matching(operation, fields, task, limit = PAGE_ROWS) {
  let { cursor } = fields;
  do {
    const page = await call(operation, { ...fields, cursor, limit, task: task ? patternOf(task) : undefined });
    cursor = page.cursor;
    yield { messages: page.messages ?? [], cursor };
  } while (cursor);
}

/** A page of messages. It can be empty although more follow. */
export async function pageOf(operation, fields, task) {
  const [url, messages] = [location.href, []];
  let steps = 0;
  for await (const { messages: more, cursor } of matching(operation, fields, task)) {
    messages.push(...more);
    if (messages.length >= (task ? PAGE_ROWS : 1) || ++steps === SEARCH_STEPS || location.href !== url) {
      return { messages, cursor };
    }
  }
  return { messages };
}

export const noMatch = (cursor) =>
  cursor ? "No task matches so far. The next page continues the search." : "No task matches.";
