// Which page is shown, when it is asked for again, and how old its figures are.
import { markButtons, viewIsShown } from "./action.js";
import { announceInterrupted } from "./bulk.js";
import { knowsRights, learnRights, may, me, ROOT, session } from "./call.js";
import { cluster } from "./cluster.js";
import { connectionPage, connections } from "./connections.js";
import { show } from "./dialog.js";
import { node, patch } from "./dom.js";
import { showLinked } from "./find.js";
import { sentence, time } from "./format.js";
import { watchNodes } from "./health.js";
import { button, link, notice, row, soft } from "./parts.js";
import { policies } from "./policies.js";
import { nodeProcess } from "./process.js";
import { queue } from "./queue.js";
import { queues } from "./queues.js";
import { address, here, refresh } from "./route.js";
import { signInForm } from "./sign_in.js";
import { topic, topics } from "./topics.js";
import { user, users } from "./users.js";
import { errorText, explain } from "./wording.js";

/** A page is a function of (name, view) that gives {title, actions, content, still: it is not asked for again}. */
const PAGES = new Map(
  Object.entries({
    cluster,
    node: nodeProcess,
    queues,
    queue,
    topics,
    topic,
    policies,
    connections,
    connection: connectionPage,
    users,
    user,
  }),
);
const SLOW_MS = 4000;
const RETRY_MS = 2000;
const part = (id) => document.getElementById(id);
const main = part("main");

let admitted = false;
let turn = 0; // grows with each request for a page, so that late answers are dropped
let shown = {}; // {place, at} of the figures on the screen
let timer;
let arrived = true; // the URL is new, and may name a message

const currentTab = () => main.querySelector(".tabs [aria-current]");

/** On a phone the tabs scroll sideways. */
function centerTab() {
  const tab = currentTab();
  tab?.parentNode.scrollTo(tab.offsetLeft - (innerWidth - tab.offsetWidth) / 2, 0);
}

function present({ title, actions, content }, place) {
  const moved = place !== shown.place;
  const tab = currentTab();
  shown = { place };
  document.title = `${title} – Holdfast`;
  patch(
    main,
    node("div", { "data-key": place }, node("div", { class: "head" }, node("h1", {}, title), row(actions)), content),
  );
  viewIsShown();
  if (moved) {
    main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
  if (moved || currentTab() !== tab) {
    centerTab();
  }
}

function warn(text) {
  patch(
    part("connection"),
    text && [`${sentence(text)}. `, shown.at && ["Showing data from ", time(shown.at), ". "], "Retrying."],
  );
}

/** Without a leader the gateway responds with an error, but it has removed the cookie. */
async function signOut() {
  try {
    await session("DELETE");
    location.reload();
  } catch (error) {
    if (error.status) {
      turn++;
      clearTimeout(timer);
      main.removeAttribute("aria-busy");
      askForLogin();
    }
    throw error;
  }
}

function navigation() {
  const { page } = here();
  const names = ["cluster", "queues", "topics", ...(may("cluster") ? ["connections", "users"] : [])];
  const entry = (name) =>
    node("a", { href: address(name), "aria-current": name.startsWith(page) && "page" }, sentence(name));
  patch(part("pages"), admitted && names.map(entry));
  const name = me.user === ROOT ? "root" : link("user", me.user);
  // Only the proxy can end the session of its person.
  patch(
    part("who"),
    admitted && me.user && (me.person ? [`${me.person} as `, name] : [name, button("Sign out", signOut)]),
  );
  part("freshness").hidden = !admitted;
}

function askForLogin() {
  admitted = false;
  part("nodes").hidden = true;
  warn("");
  navigation();
  present({ title: "Sign in", content: signInForm(draw) }, "sign-in");
  if (document.activeElement === main) {
    main.querySelector("input").focus();
  }
}

/** Nothing is asked for a page that nobody sees: in a hidden tab, or behind a dialog. */
function later(ms, step = draw) {
  if (ms > 0) {
    timer = setTimeout(() => (document.hidden || part("dialog").open ? later(ms, step) : step()), ms);
  }
}

let watchingRights = false;

/** Grants can change at any time. They are read in the background, because that takes seconds without a leader. */
async function watchRights() {
  if (!watchingRights) {
    watchingRights = true;
    const changed = await learnRights().catch(() => false); // the page's own calls report errors
    watchingRights = false;
    if (changed) {
      refresh();
    }
  }
}

/** For a page that is not refreshed. */
function watchOnly() {
  watchNodes();
  watchRights();
  later(Number(part("pace").value), watchOnly);
}

async function load({ page, name, view }) {
  if (!admitted) {
    const { signed_in, open } = await session("GET");
    if (!signed_in && !open) {
      throw Object.assign(new Error("nobody is signed in"), { http: 401 });
    }
    await learnRights().catch(() => {}); // The cluster's page must also open without a leader.
    admitted = true;
  } else {
    watchRights();
  }
  navigation();
  const shownPage = PAGES.get(page) ?? cluster;
  part("nodes").hidden = shownPage === cluster; // it has the details
  if (shownPage !== cluster) {
    watchNodes();
    if (!knowsRights()) {
      await learnRights();
      navigation();
    }
  }
  return shownPage(name, view);
}

function failed(error, place) {
  if (error.http === 401) {
    askForLogin();
    return;
  }
  const passing = error.http === 0 || error.http === 429 || error.http >= 500;
  if (!passing || place !== shown.place) {
    const title = { 403: "Permission denied", 404: "Not found" }[error.http] ?? "This page is unavailable";
    const onward = soft(
      "Go to the ",
      node("a", { href: address("cluster") }, "cluster status"),
      " or the ",
      node("a", { href: address("queues") }, "list of queues"),
      ".",
    );
    present({ title, content: [!passing && notice("bad", errorText(error)), onward] }, place);
    patch(part("as-of"));
  }
  warn(passing && error.message);
  later(RETRY_MS);
}

async function draw() {
  const mine = ++turn;
  const route = here();
  const place = `${route.page}/${route.name}`;
  clearTimeout(timer);
  timer = setTimeout(() => warn("no response yet"), SLOW_MS);
  const page = await load(route).catch((error) => ({ error }));
  if (mine !== turn) {
    return;
  }
  clearTimeout(timer);
  main.removeAttribute("aria-busy");
  if (page.error) {
    failed(page.error, place);
    markButtons();
    return;
  }
  present(page, place);
  if (arrived) {
    arrived = false;
    showLinked();
  }
  shown.at = Date.now();
  patch(part("as-of"), "as of ", time(shown.at));
  warn("");
  later(Number(part("pace").value), page.still ? watchOnly : draw);
}

/** The reader has changed something: what is on the screen is known to be out of date. */
function redraw() {
  main.setAttribute("aria-busy", "true");
  markButtons();
  draw();
}

// A button without a dialog of its own was refused.
addEventListener("unhandledrejection", (event) => {
  event.preventDefault();
  show(event.reason.done ? "The action was interrupted" : "The action failed", notice("bad", explain(event.reason)));
});
addEventListener("hashchange", () => {
  part("dialog").close();
  arrived = true;
  redraw();
});
matchMedia("(orientation: portrait)").onchange = centerTab;
addEventListener("refresh", redraw);
part("pace").onchange = redraw;
part("skip").onclick = (event) => {
  event.preventDefault();
  main.focus();
};
announceInterrupted();
redraw();
