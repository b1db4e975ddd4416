// The one way in which a button or a form does its work.
//
// A button's function has the selection of the view that drew it. So it must not run once the address names another
// view, nor while the page is being loaded again because something has changed. It also waits for any other action of
// the same page. A button that cannot run is shown as disabled, and a click on it is dropped rather than postponed.
import { count } from "./format.js";
import { address, here, refresh } from "./route.js";

const OUTCOME_MS = 8000;
const main = document.getElementById("main");
const dialog = document.getElementById("dialog");
const outcome = document.getElementById("outcome");

const running = new Set(); // the pages on which an action is running
let shownView;
let outcomeTimer;

const pageNow = () => address(here().page, here().name);

/** An open message is not part of the view. */
function viewNow() {
  const { page, name, view } = here();
  return address(page, name, { ...view, message: "", in: "" });
}

const isStale = () => main.hasAttribute("aria-busy") || viewNow() !== shownView;
const mayRun = (control) => !running.has(pageNow()) && !(main.contains(control) && isStale());

/** Show which buttons cannot run. Unlike `disabled`, this leaves the keyboard's focus where it is. */
export function markButtons() {
  for (const control of document.querySelectorAll("button:not(.close)")) {
    control.ariaDisabled = mayRun(control) ? null : "true";
  }
}

/** The page now shows the view that the address names. */
export function viewIsShown() {
  shownView = viewNow();
  markButtons();
}

export function announce(text) {
  outcome.textContent = text;
  clearTimeout(outcomeTimer);
  outcomeTimer = setTimeout(() => outcome.replaceChildren(), OUTCOME_MS);
}

/**
 * Run work(progress) for the button `control`, unless that is disabled. If the work returns a sentence, this closes the
 * button's dialog, shows the sentence and loads the page again. Errors are passed on, and main.js shows those that
 * nobody catches. progress(done, total) shows a count, and returns false once the user has closed the button's dialog.
 */
export async function perform(control, work) {
  if (!mayRun(control)) {
    return;
  }
  const [page, label, inDialog] = [pageNow(), control.textContent, dialog.contains(control)];
  const isOpen = () => dialog.open && dialog.contains(control);
  const progress = (done, total) => {
    const text = total ? `${count(done)} of ${count(total)}…` : `${count(done)}…`;
    if (isOpen()) {
      control.textContent = text;
    } else {
      announce(text);
    }
    return !inDialog || isOpen();
  };
  running.add(page);
  markButtons();
  try {
    const said = await work(progress);
    if (typeof said === "string") {
      if (isOpen()) {
        dialog.close();
      }
      announce(said);
      refresh();
    }
  } finally {
    running.delete(page);
    if (inDialog) {
      control.textContent = label;
    }
    markButtons();
  }
}

// A fast action can end between the two clicks of a double click. The second would then hit whatever has taken the
// button's place, such as the next row or a dialog's confirmation. The same goes for an Enter key that is held down.
let firstClickHitButton = false;

function dropRepeatedClick(event) {
  const hitsButton = Boolean(event.target.closest("button"));
  if (event.detail <= 1) {
    firstClickHitButton = hitsButton;
  } else if (hitsButton || firstClickHitButton) {
    event.preventDefault();
    event.stopPropagation();
  }
}

function dropRepeatedEnter(event) {
  if (event.repeat && event.key === "Enter" && !event.target.matches("textarea")) {
    event.preventDefault();
  }
}

addEventListener("click", dropRepeatedClick, true);
addEventListener("keydown", dropRepeatedEnter, true);
