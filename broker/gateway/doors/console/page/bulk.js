// A change that takes several requests. However it ends, the user learns how much of it was done.
import { announce } from "./action.js";
import { call } from "./call.js";
import { count, some } from "./format.js";
import { refresh } from "./route.js";

const LEFT_BEHIND = `holdfast interrupted ${location.pathname}`; // in sessionStorage
const STOPPED = Symbol("the user has closed the dialog");
const active = new Set();

/** As in "357 of 475 messages". The total was counted before, so more may have arrived since. */
const share = ({ changed, total, noun }) =>
  total >= changed ? `${count(changed)} of ${some(total, noun)}` : some(changed, noun);

/** A request without a response may have changed more. */
const atLeast = (tally) => `${tally.verb} at least ${share(tally)}`;

export const outcomeOf = ({ verb, changed, noun }) => `${verb} ${some(changed, noun)}.`;

/**
 * Run work(step), and return the sentence that `report` makes of the totals. The work sends each request through
 * step(send), which adds up `count` and `skipped` of the responses. Before each request but the first, it calls the
 * `progress` of the action, and stops if the user has closed the dialog. `total` is the expected count, if it is known.
 */
export async function bulk({ verb, noun = "message", name = "action", total, progress, report = outcomeOf }, work) {
  const tally = { verb, noun, total, changed: 0, skipped: 0, steps: 0 };
  const step = async (send) => {
    if (tally.steps > 0 && progress && !progress(tally.changed, total)) {
      throw STOPPED;
    }
    const response = await send();
    tally.steps++;
    tally.changed += response.count ?? 0;
    tally.skipped += response.skipped ?? 0;
    tally.why = response.explanation || tally.why;
    return response;
  };
  active.add(tally);
  try {
    await work(step);
  } catch (error) {
    if (error === STOPPED) {
      return `${verb} ${share(tally)}. The ${name} has stopped, because its dialog was closed.`;
    }
    if (tally.changed > 0) {
      error.done = atLeast(tally);
      refresh();
    }
    throw error;
  } finally {
    active.delete(tally);
  }
  return report(tally);
}

/** The work for an operation that is repeated with its cursor until it is complete. */
export const inSteps = (operation, fields) => async (step) => {
  for (let last = { more: true }; last.more;) {
    last = await step(() => call(operation, { ...fields, cursor: last.cursor }));
  }
};

// The page sends the requests, so a reload ends the change. The browser asks first, and the new page tells how far it got.
addEventListener("beforeunload", (event) => {
  if ([...active].some(({ steps }) => steps > 0)) {
    event.preventDefault();
  }
});
addEventListener("pagehide", () => {
  const begun = [...active].filter(({ steps }) => steps > 0);
  if (begun.length > 0) {
    sessionStorage.setItem(LEFT_BEHIND, begun.map((tally) => `${atLeast(tally)} before you left the page.`).join(" "));
  }
});

export function announceInterrupted() {
  try {
    const text = sessionStorage.getItem(LEFT_BEHIND);
    sessionStorage.removeItem(LEFT_BEHIND);
    if (text) {
      announce(text);
    }
  } catch {
    // The browser allows no storage.
  }
}
