// The first page: the health of the cluster, dead letters, the totals of all queues, and the nodes.
import { stuckBundles } from "./bundles.js";
import { call, may, request, seesAll, when } from "./call.js";
import { exportDefinitions, importDefinitions } from "./definitions.js";
import { ask, show } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, some, span, time } from "./format.js";
import { fullBudgets } from "./full.js";
import { nodeHealth, VOTER } from "./health.js";
import { historyOf, plots, withRates } from "./history.js";
import { badge, button, card, cards, facts, link, notice, section, soft, table } from "./parts.js";
import { deadLink, queueTable, retryingLink } from "./queues.js";
import { address } from "./route.js";
import { backlogOf, current, deadOf, delayedOf, ranked, resultsOf, survey, surveyedAt } from "./survey.js";

const TOP_ROWS = 5;
const ROLES = ["none", "spare", "standby", "voter"];

function transfer(member) {
  ask({
    title: `Make node ${member.node} the leader?`,
    text: "Requests pause briefly and then go to the new leader. No message is lost.",
    action: "Transfer leadership",
    act: () => call("transfer", { node: member.node }).then(() => `Leadership moved to node ${member.node}.`),
  });
}

function remove(member, members) {
  const left = members.filter((one) => one !== member && one.role === VOTER);
  const working = left.filter(({ works }) => works).length;
  ask({
    title: `Remove node ${member.node}?`,
    text: `This leaves ${some(left.length, "voting node")}, with ${working} up. The cluster needs ${Math.floor(left.length / 2) + 1} to stay available. The node will not rejoin automatically.`,
    confirm: String(member.node),
    action: "Remove the node",
    act: () => call("member-remove", { node: member.node }).then(() => `Node ${member.node} is removed.`),
  });
}

function add(number) {
  ask({
    title: "Add a node",
    text: "First start the node with an empty data directory and the other nodes as peers. It copies the data and becomes a voter once it has caught up.",
    fields: [{ name: "node", label: "Node id", type: "number", value: number, required: true }],
    action: "Add the node",
    act: (given) => call("member-add", given).then(() => `Node ${given.node} is added.`),
  });
}

function upgrade({ level_highest }) {
  ask({
    title: `Raise the cluster to level ${level_highest}?`,
    text: "This enables the features of the new version on all nodes. Older versions can no longer join. You cannot undo this.",
    action: "Raise the level",
    danger: true,
    act: () => call("cluster-upgrade").then(() => "The level is raised."),
  });
}

function compare() {
  ask({
    title: "Compare the states of the nodes?",
    text: "Each node computes a hash of its data. This can take several seconds, and the cluster stays available.",
    action: "Compare",
    act: async () => {
      const answers = await request("POST", "/console/nodes?digest=1", {});
      const equal = (field) => answers.every((one) => one[field] === answers[0][field]);
      const verdict = equal("digest")
        ? notice("good", "These nodes have identical state.")
        : notice("bad", "The states differ. Run holdfast cluster status.");
      show(
        "Node states",
        equal("digest_index")
          ? verdict
          : notice(
              "warn",
              "The state changed during the comparison. Hashes are comparable only at the same log entry.",
            ),
        facts(
          Object.fromEntries(
            answers.map((one) => [`Node ${one.node}`, `${one.digest} at entry ${count(one.digest_index)}`]).sort(),
          ),
        ),
      );
    },
  });
}

const nameOf = (member) =>
  may("cluster") ? node("a", { href: address("node", member.node) }, `Node ${member.node}`) : `Node ${member.node}`;

function nodes({ leader, members }) {
  const acts = leader && may("cluster");
  const actions = (member) =>
    member.node !== leader.node && [
      member.role === VOTER && member.works && button("Make leader", () => transfer(member)),
      member.role ? button("Remove", () => remove(member, members), "danger") : button("Add", () => add(member.node)),
    ];
  return section(
    "Nodes",
    acts && [
      leader.level < leader.level_highest && button("Raise the level", () => upgrade(leader)),
      button("Compare states", compare),
      button("Add a node", () => add()),
    ],
    table({
      label: "Nodes",
      items: members,
      key: "node",
      none: "The cluster has no members yet.",
      columns: [
        ["Node", (member) => [node("b", {}, nameOf(member)), " ", badge(...member.state)]],
        ["Role", ({ role }) => ROLES[role]],
        ["Version", ({ own }) => own?.program ?? "–"],
        ["Free disk", ({ own, full }) => (own ? node("span", { class: full && "bad" }, bytes(own.disk_free)) : "–")],
        ["Memory", ({ own }) => (own?.memory ? bytes(own.memory) : "–")],
        ["Clients", ({ own }) => (own?.count ? count(own.count) : "–")],
        ["Up since", ({ own }) => time(own?.started_at) || "–"],
        ["Client address", (member) => member.client_address, "half"],
        ["Peer address", (member) => member.peer_address, "half"],
        acts && ["Actions", actions],
      ],
    }),
  );
}

function deadLetters(failing) {
  return section(
    "Dead letters",
    failing.length > TOP_ROWS &&
      node("a", { href: address("queues", "", { order: "dead" }) }, `All ${some(failing.length, "queue")}`),
    table({
      label: "Queues with dead letters",
      items: failing.slice(0, TOP_ROWS),
      key: "name",
      columns: [
        ["Queue", (queue) => deadLink(queue, queue.name, ""), "long"],
        ["Dead letters", (queue) => node("b", { class: "bad" }, count(deadOf(queue))), "number half"],
        [
          "Stored in",
          ({ attributes: { dead_letter } }) => (dead_letter ? link("queue", dead_letter) : "the queue itself (parked)"),
          "half",
        ],
      ],
    }),
  );
}

function waitingRetries(queues) {
  return section(
    "Waiting for a retry",
    queues.length > TOP_ROWS && soft(`The first ${TOP_ROWS} of ${some(queues.length, "queue")}`),
    table({
      label: "Queues with messages that wait for a retry",
      items: queues.slice(0, TOP_ROWS),
      key: "name",
      columns: [
        ["Queue", (queue) => retryingLink(queue, queue.name), "long"],
        ["Messages", ({ retrying }) => count(retrying), "number half"],
      ],
    }),
  );
}

async function allQueues() {
  const [history, queues] = await Promise.all([seesAll() && historyOf(), survey()]);
  const sum = (figure) => queues?.reduce((total, queue) => total + (figure(queue) ?? 0), 0);
  const tile = (label, figure, kind) => card(label, queues ? count(sum(figure)) : "…", sum(figure) && kind);
  const failing = ranked(queues ?? [], deadOf);
  const retrying = ranked(queues ?? [], (queue) => queue.retrying);
  const waiting = await current(
    ranked(queues ?? [], (queue) => backlogOf(queue) && queue.oldest_ready).slice(0, TOP_ROWS),
  );
  const deadCount = node("a", { href: address("queues", "", { order: "dead" }) }, count(sum(deadOf)));
  const largest = ranked(queues ?? [], (queue) => queue.bytes).slice(0, TOP_ROWS);
  return {
    totals: [
      await fullBudgets(largest.map(({ name }) => name)),
      cards(
        tile("Queues", () => 1),
        tile("Ready", backlogOf),
        tile("Leased", ({ leased }) => leased),
        tile("Scheduled", delayedOf),
        tile("Overdue", ({ overdue }) => overdue, "warn"),
        failing.length > 0 ? card("Dead letters", deadCount, "bad") : tile("Dead letters", deadOf),
      ),
      surveyedAt() && soft("There are many queues, so they are counted less often. Last count: ", time(surveyedAt())),
    ],
    failing: [
      await stuckBundles(ranked(queues ?? [], (queue) => queue.stuck_bundles)),
      failing.length > 0 && deadLetters(failing),
      retrying.length > 0 && waitingRetries(retrying),
    ],
    history:
      history &&
      plots(
        history,
        sum(({ dead_held }) => dead_held),
        sum(resultsOf),
      ),
    waiting: waiting.length > 0 && section("Longest waits", [], queueTable(withRates("queue", waiting))),
  };
}

export async function cluster() {
  const health = await nodeHealth();
  const { leader, view, spare, findings, archiveLag } = health;
  const { totals, failing, history, waiting } =
    leader && spare >= 0 ? await allQueues().catch(when(["AccessDenied"], {})) : {};
  return {
    title: `Cluster ${view.cluster}`,
    content: [
      node(
        "div",
        { role: "status", id: "findings" },
        findings.length > 0
          ? findings.map((finding) => notice(...finding))
          : notice(
              "good",
              "All nodes are healthy.",
              spare > 0 && ` The cluster can tolerate the loss of ${some(spare, "node")}.`,
              archiveLag !== undefined && ` The archive is ${span(archiveLag)} behind.`,
            ),
      ),
      totals,
      failing,
      nodes(health),
      history,
      waiting,
      leader &&
        may("manage") &&
        section(
          "Definitions",
          [button("Export", exportDefinitions), button("Import", importDefinitions)],
          soft("Export queues, topics, policies and users to a file, or import them from one."),
        ),
    ],
  };
}
