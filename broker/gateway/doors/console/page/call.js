// Calls to the gateway, and who is signed in.

export const RIGHTS = { view: 64, send: 1, receive: 2, schedule: 16, manage: 4, backup: 32, cluster: 8 };
export const ROOT = "@root";
const EVERYTHING = [{ scope: "*", rights: 15 }];
const UNKNOWN = []; // Nothing is offered until the cluster has named the user's grants.
const ANSWER_MS = 45000; // longer than the gateway waits for anything
const EXTEND_MS = 30 * 60000;

export const me = { user: "", person: "", grants: EVERYTHING }; // a proxy has signed `person` in
let code = "";
let extendedAt = 0;

const sources = new WeakMap(); // for each object, the digits of its integers that a Number would round

/** JSON.parse that remembers the digits of large integers. */
function parse(text) {
  if (!/:-?\d{16}/.test(text)) {
    return JSON.parse(text);
  }
  // Each large integer outside a string becomes an object. A pattern for whole strings would overflow on long ones.
  let inString = false;
  const marked = text.replace(/\\.|"|:(-?\d{16,})(?=[,}])/g, (token, digits) => {
    inString = token === '"' ? !inString : inString;
    return digits && !inString ? `:{"":"${digits}"}` : token;
  });
  return JSON.parse(marked, function (name, value) {
    const digits = value?.[""]; // the gateway writes no empty names
    if (digits === undefined) {
      return value;
    }
    sources.set(this, (sources.get(this) ?? new Map()).set(name, digits));
    return Number(digits);
  });
}

/** A value of a response as text. A large integer keeps every digit. */
export const exactText = (object, name) => sources.get(object)?.get(name) ?? String(object[name]);

/** Throws an Error with the fields of the refusal and `http`, which is 0 when no answer came. */
export async function request(method, path, body, waitMs = ANSWER_MS) {
  let answer;
  try {
    // The path is relative to the page, which a proxy may publish under a prefix.
    answer = await fetch(`.${path}`, {
      method,
      // With Accept, a proxy whose session has ended responds with 401 instead of its own page.
      headers: {
        Accept: "application/json",
        "Content-Type": "application/json",
        ...(code && { "X-Holdfast-Code": code }),
      },
      body: body instanceof Blob ? body : JSON.stringify(body),
      signal: AbortSignal.timeout(waitMs),
    });
    if (answer.ok) {
      return parse(await answer.text());
    }
  } catch {
    throw Object.assign(new Error("The gateway is not responding"), { http: 0 });
  }
  const refusal = await answer.json().catch(() => ({}));
  throw Object.assign(new Error(refusal.status ?? `HTTP ${answer.status}`), refusal, { http: answer.status });
}

/** Keeps a session that is in use from expiring. The next call reports one that has ended. */
function extendSession() {
  if (code && !me.person && Date.now() - extendedAt > EXTEND_MS) {
    extendedAt = Date.now();
    request("PUT", "/console/session").catch(() => {});
  }
}

/** call("queue-list", {limit: 10}). Of a batch, the first entry that failed is thrown. */
export async function call(operation, fields = {}) {
  extendSession();
  const answer = await request("POST", `/v1/${operation}`, fields);
  const failed = answer.results?.find((result) => result.status);
  if (failed) {
    throw new Error(failed.message ?? failed.status);
  }
  return answer;
}

/** For .catch: refusals with these statuses give `value`. */
export const when = (statuses, value) => (error) => {
  if (!statuses.includes(error.status)) {
    throw error;
  }
  return value;
};

/** Every page of a list. The `key` of the last item goes into the field `cursor` of the next request. */
export async function everything(operation, fields, list, key, cursor = "after") {
  const items = [];
  for (let more = true; more;) {
    const page = await call(operation, { limit: 500, ...fields, [cursor]: items.at(-1)?.[key] });
    items.push(...(page[list] ?? []));
    more = page.more;
  }
  return items;
}

/** Like map, a few at a time: a browser refuses thousands of requests at once. */
export async function gradually(items, work, progress) {
  const results = [];
  while (results.length < items.length) {
    results.push(...(await Promise.all(items.slice(results.length, results.length + 6).map(work))));
    progress?.(results.length, items.length);
  }
  return results;
}

export async function session(method, login) {
  const answer = await request(method, "/console/session", login);
  code = answer.code ?? "";
  extendedAt = method === "POST" ? Date.now() : 0;
  const user = answer.user ?? "";
  Object.assign(me, { user, person: answer.person ?? "", grants: hasGrants(user) ? UNKNOWN : EVERYTHING });
  return answer;
}

const hasGrants = (user) => user && user !== ROOT;
export const knowsRights = () => me.grants !== UNKNOWN;

/** Read the user's grants. Returns whether they have changed. */
export async function learnRights() {
  const { user } = me;
  const grants = hasGrants(user) ? await everything("grant-list", { user }, "grants", "scope") : EVERYTHING;
  if (user !== me.user) {
    return false;
  }
  const changed = !knowsRights() || JSON.stringify(grants) !== JSON.stringify(me.grants);
  me.grants = grants;
  return changed;
}

const covers = (scope, name) => (scope.endsWith("*") ? name.startsWith(scope.slice(0, -1)) : scope === name);

/** Only decides what is offered: the cluster checks every call. Without a name: on anything. */
export const may = (right, name) =>
  me.grants.some(({ scope, rights }) => rights & granting(right) && (name === undefined || covers(scope, name)));
const INCLUDED_IN = { view: RIGHTS.receive | RIGHTS.manage, cluster: 0 };
const granting = (right) => RIGHTS[right] | (INCLUDED_IN[right] ?? RIGHTS.manage);
export const seesAll = () => me.grants.some(({ scope }) => scope === "*");

/**
 * One page of the queues or topics that the user may see, from all of the user's scopes.
 * `list(prefix)` gives answers of list operations; `show(name)` one answer for a scope that is a single name.
 */
export async function visible(field, list, show) {
  const scopes = seesAll() ? ["*"] : me.grants.map(({ scope }) => scope);
  const ask = (scope) =>
    scope.endsWith("*") ? list(scope.slice(0, -1)) : show(scope).catch(when(["QueueNotFound", "NotFound"], {}));
  const answers = (await gradually(scopes, ask)).flat();
  const items = new Map(answers.flatMap((answer) => answer[field] ?? []).map((item) => [item.name, item]));
  return { items: [...items.values()], more: answers.some((answer) => answer.more) };
}

export const byName = (a, b) => (a.name < b.name ? -1 : 1);
export const queueNow = async (queue) => (await call("queue-show", { queue })).queue_infos[0];
