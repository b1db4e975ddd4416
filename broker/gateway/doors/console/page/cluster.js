// The first page: is the cluster well, what do all queues do, and the nodes with what can be done to them.
import { call, may, request, seesAll, when } from "./call.js";
import { exportDefinitions, importDefinitions } from "./definitions.js";
import { ask, show } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, some, time } from "./format.js";
import { judge, VOTER } from "./health.js";
import { historyOf, plots, withRates } from "./history.js";
import { badge, button, card, cards, facts, notice, section, soft, table } from "./parts.js";
import { queueTable } from "./queues.js";
import { address } from "./route.js";

const ROLES = ["none", "spare", "standby", "voter"];

function transfer(member) {
  ask({
    title: `Let node ${member.node} lead?`,
    text: "Requests wait for a moment, then go to the new leader. No message is lost.",
    action: "Hand over",
    act: () => call("transfer", { node: member.node }).then(() => `Leadership went to node ${member.node}.`),
  });
}

function remove(member, members) {
  const left = members.filter((one) => one !== member && one.role === VOTER);
  const working = left.filter(({ works }) => works).length;
  ask({
    title: `Remove node ${member.node}?`,
    text: `That leaves ${some(left.length, "voting node")}, ${working} working; the service needs ${Math.floor(left.length / 2) + 1}. The node does not come back by itself.`,
    confirm: String(member.node),
    action: "Remove the node",
    act: () => call("member-remove", { node: member.node }).then(() => `Node ${member.node} is removed.`),
  });
}

function add(number) {
  ask({
    title: "Add a node",
    text: "Start it first, with an empty data directory and the other nodes as its peers. It gets the state, and votes when it has caught up.",
    fields: [{ name: "node", label: "Its number (node-id)", type: "number", value: number, required: true }],
    action: "Add the node",
    act: (given) => call("member-add", given).then(() => `Node ${given.node} is added.`),
  });
}

function upgrade({ level_highest }) {
  ask({
    title: `Raise the cluster to level ${level_highest}?`,
    text: "All nodes use what the new version brought. Older versions cannot take part any more, and there is no way back.",
    action: "Raise the level",
    danger: true,
    act: () => call("cluster-upgrade").then(() => "The level is raised."),
  });
}

function compare() {
  ask({
    title: "Compare the states of the nodes?",
    text: "Each node reads all of its state and hashes it. That may take some seconds; the service goes on.",
    action: "Compare",
    act: async () => {
      const answers = await request("POST", "/console/nodes?digest=1", {});
      const equal = (field) => answers.every((one) => one[field] === answers[0][field]);
      const verdict = equal("digest")
        ? notice("good", "The nodes below hold the same state.")
        : notice("bad", "The states differ. Run holdfast cluster status.");
      show(
        "States of the nodes",
        equal("digest_index")
          ? verdict
          : notice("warn", "The state changed meanwhile. Only hashes at the same entry can be compared."),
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
      member.role === VOTER && member.works && button("Let it lead", () => transfer(member)),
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
      none: "This node knows of no members yet.",
      columns: [
        ["Node", (member) => [node("b", {}, nameOf(member)), " ", badge(...member.state)]],
        ["Role", ({ role }) => ROLES[role]],
        ["Version", ({ own }) => own?.program ?? "–"],
        ["Free disk", ({ own, full }) => (own ? node("span", { class: full && "bad" }, bytes(own.disk_free)) : "–")],
        ["Memory", ({ own }) => (own?.memory ? bytes(own.memory) : "–")],
        ["Clients", ({ own }) => (own?.count ? count(own.count) : "–")],
        ["Up since", ({ own }) => time(own?.started_at) || "–"],
        ["For clients", (member) => member.client_address, "half"],
        ["For nodes", (member) => member.peer_address, "half"],
        acts && ["Actions", actions],
      ],
    }),
  );
}

async function allQueues() {
  const [history, { queue_infos = [] }] = await Promise.all([
    historyOf(),
    call("queue-search", { order: "oldest_ready", limit: 5 }).catch(when(["Unsupported"], {})),
  ]);
  const last = history.points.at(-1);
  const waiting = withRates(
    "queue",
    queue_infos.filter(({ ready }) => ready),
  );
  return {
    totals:
      last &&
      cards(
        card("Queues", count(history.total)),
        card("Ready", count(last.ready)),
        card("Leased", count(last.leased)),
        card("Scheduled", count(last.scheduled)),
        card("Parked", count(last.parked), last.parked && "warn"),
        card("Overdue", count(last.overdue), last.overdue && "warn"),
      ),
    history: plots(history),
    waiting: waiting.length > 0 && section("Longest waits", [], queueTable(waiting)),
  };
}

export async function cluster() {
  const health = judge(await request("POST", "/console/nodes", {}));
  const { leader, view, spare, findings } = health;
  const { totals, history, waiting } =
    leader && spare >= 0 && seesAll() ? await allQueues().catch(when(["AccessDenied"], {})) : {};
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
              "All nodes work.",
              spare > 0 && ` The service would survive the loss of ${some(spare, "node")}.`,
            ),
      ),
      totals,
      nodes(health),
      history,
      waiting,
      leader &&
        may("manage") &&
        section(
          "Definitions",
          [button("Export", exportDefinitions), button("Import", importDefinitions)],
          soft("Queues, topics and users as a file, to set up another cluster alike."),
        ),
    ],
  };
}
