// Finds one page of queues: by a part of the name or a regular expression, in any order.
import { byName, call, gradually, visible, when } from "./call.js";
import { PAGE_ROWS } from "./parts.js";
import { deadOf, survey } from "./survey.js";

const SAMPLE_MS = 10000; // so long the answer to a search stays the same
const scans = new Map(); // question -> its hits, for SAMPLE_MS

/** No name has one of these signs. Throws a SyntaxError. */
const patternOf = (text) => /[\^$*+?|()[\]{}\\]/.test(text) && new RegExp(text);

/** The browser matches the names, so that no expression can hold up a node. */
async function scan(question, pattern) {
  const hits = [];
  for (let page = { more: true }, cursor = {}; page.more && hits.length <= PAGE_ROWS;) {
    page = await call("queue-search", { ...question, ...cursor, names_only: true, limit: 1000 });
    const names = page.queue_infos ?? [];
    hits.push(...names.filter(({ name }) => pattern.test(name)));
    cursor = { after: names.at(-1)?.name, score: names.at(-1)?.score };
  }
  return hits;
}

async function matching(question, pattern) {
  const key = JSON.stringify([question, pattern.source]);
  const hits = scans.get(key) ?? (await scan(question, pattern));
  if (!scans.has(key)) {
    scans.set(key, hits);
    setTimeout(() => scans.delete(key), SAMPLE_MS);
  }
  const present = ({ name, score }) =>
    call("queue-show", { queue: name }).then(
      ({ queue_infos }) => ({ ...queue_infos[0], score }),
      when(["QueueNotFound"], []),
    );
  return { queue_infos: (await gradually(hits.slice(0, PAGE_ROWS), present)).flat(), more: hits.length > PAGE_ROWS };
}

/** A search knows a new queue only after the next sample, so names that begin with the text are also listed. */
function containing(question, text) {
  const { prefix, order, after } = question;
  const search = () => call("queue-search", { ...question, contains: text, limit: PAGE_ROWS });
  const list = (beginning) => call("queue-list", { prefix: beginning, after, limit: PAGE_ROWS });
  if (order) {
    return search();
  }
  return text ? Promise.all([search(), text.startsWith(prefix) ? list(text) : {}]) : list(prefix);
}

/** The nodes cannot order by dead letters. */
async function withDeadLetters() {
  const queues = await survey();
  return {
    items: (queues ?? []).filter(deadOf).map((queue) => ({ ...queue, score: deadOf(queue) })),
    fault: queues ? "No matching queue has dead letters." : "Counting dead letters…",
  };
}

const byRank = (a, b) => (b.score ?? 0) - (a.score ?? 0) || byName(a, b);

/** Gives {page, next}, and `fault` to show if the page is empty. A cursor is "NAME" or "NAME SCORE". */
export async function findQueues({ find = "", order, after = "" }) {
  let pattern;
  try {
    pattern = patternOf(find);
  } catch (error) {
    return { page: [], fault: error.message };
  }
  const [name, digits] = after.split(" ");
  const score = Number(digits) || 0;
  const { items, more, fault } =
    order === "dead"
      ? await withDeadLetters()
      : await visible(
          "queue_infos",
          (prefix) => (pattern ? matching : containing)({ prefix, order, after: name, score }, pattern || find),
          (queue) => call("queue-show", { queue }),
        );
  const found = items
    .filter((one) => (pattern ? pattern.test(one.name) : one.name.includes(find)))
    .filter((one) => !name || byRank({ name, score }, one) < 0)
    .sort(byRank);
  const page = found.slice(0, PAGE_ROWS);
  const last = (more || found.length > PAGE_ROWS) && page.at(-1);
  return { page, fault, next: last && `${last.name} ${last.score ?? ""}`.trim() };
}
