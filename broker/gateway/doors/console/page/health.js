// Judges what the nodes say of themselves: which is the leader, and which are down, slow or low on disk space.
import { request } from "./call.js";
import { node as element, patch } from "./dom.js";
import { bytes, span } from "./format.js";
import { address } from "./route.js";

export const VOTER = 3;
const WATCH_MS = 5000;
const LOW_DISK_BYTES = 2 ** 30; // these two as in deploy/monitoring/alerts.yml
const ARCHIVE_LAG_MS = 60000;

const isHalted = (own) => own?.node_state === "halted";

function stateOf(member, leader) {
  if (isHalted(member.own)) {
    return ["halted", "bad"];
  }
  if (member.condition) {
    const state = member.condition.split(":")[0];
    return [member.node === leader?.node ? `leader, ${state}` : state, state === "stuck" ? "bad" : "warn"];
  }
  if (member.node === leader?.node) {
    return ["leader", "good"];
  }
  if (!member.works) {
    return ["down", "bad"];
  }
  if (!member.role) {
    return ["not a member", "warn"];
  }
  if (!leader) {
    return ["has no leader", "warn"];
  }
  return ["follower"];
}

function findingsOf({ node, role, works, own, full, state, condition }) {
  if (isHalted(own)) {
    const cause = own.failure ? `: ${own.failure}` : " after a failure. An administrator can see why";
    return [["bad", `Node ${node} is halted${cause}.`]];
  }
  return [
    !role && works && ["warn", `Node ${node} is running but is not a member. Add it or stop it.`],
    role &&
      !works &&
      !condition && ["bad", `Node ${node} is down. Restart it, or check its network connection and log.`],
    own?.failure && ["warn", `Node ${node} is running, but reports a failure: ${own.failure}.`],
    condition && [state[1], `Node ${node} is ${condition}.`],
    full && [
      "bad",
      `Node ${node} is low on disk space: ${own.disk_low || `${bytes(own.disk_free)} left`}. Free up space or purge a queue.`,
    ],
  ];
}

/** `answers`: of /console/nodes, at least one. A finding is [kind, sentence]. */
function judge(answers) {
  const newest = [...answers].sort((a, b) => b.term - a.term || b.last_index - a.last_index);
  const leader = newest.find((one) => one.node_state === "leader");
  const view = leader ?? newest[0];
  const outside = answers.map(({ node }) => ({ node, role: 0 })); // unless the members, which follow, have them
  const members = [...new Map([...outside, ...view.members].map((one) => [one.node, one])).values()]
    .map((listed) => {
      const own = answers.find(({ node }) => node === listed.node);
      const works = leader && listed.role ? listed.reachable : Boolean(own);
      const member = { ...listed, own, works, full: Boolean(own && (own.disk_low || own.disk_free < LOW_DISK_BYTES)) };
      return { ...member, state: stateOf(member, leader) };
    })
    .sort((a, b) => a.node - b.node);
  const voters = members.filter(({ role }) => role === VOTER);
  const majority = Math.floor(voters.length / 2) + 1;
  const spare = voters.filter(({ works }) => works).length - majority;
  const differ = answers.some(
    (a) => a.digest_index && answers.some((b) => a.digest_index === b.digest_index && a.digest !== b.digest),
  );
  const archived = Math.max(...answers.map(({ archived_at }) => archived_at ?? 0));
  const archiveLag = archived > 0 ? Math.max(0, view.cluster_ms - archived) : undefined;
  const findings = [
    ...[...new Set(answers.map(({ advice }) => advice))].map((advice) => advice && ["bad", advice]),
    !leader && [
      "bad",
      answers.some(isHalted)
        ? "The cluster is halted and cannot serve requests."
        : `The cluster has no leader and cannot serve requests. ${majority} of the ${voters.length} voting nodes must be running and able to reach each other.`,
    ],
    differ && ["bad", "The states of the nodes differ. Run holdfast cluster status to see which node to replace."],
    ...members.flatMap(findingsOf),
    archiveLag > ARCHIVE_LAG_MS && [
      "warn",
      `The archive is ${span(archiveLag)} behind. Check that the archiver runs and reaches the cluster.`,
    ],
    leader && spare === 0 && voters.length > 1 && ["warn", "If one more node fails, the cluster becomes unavailable."],
  ].filter(Boolean);
  return { leader, view, members, spare, findings, archiveLag };
}

/** Asks the nodes, and updates the warning that every page has below its header. */
export async function nodeHealth() {
  const health = judge(await request("POST", "/console/nodes", {}));
  const troubles = [
    !health.leader && "The cluster has no leader.",
    ...health.members
      .filter(({ role, works, own }) => role && (!works || isHalted(own)))
      .map(({ node, condition, own }) => {
        return `Node ${node} is ${isHalted(own) ? "halted" : (condition?.split(":")[0] ?? "down")}.`;
      }),
  ].filter(Boolean);
  patch(
    document.getElementById("nodes"),
    troubles.length > 0 && [`${troubles.join(" ")} `, element("a", { href: address("cluster") }, "Cluster status")],
  );
  return health;
}

let nextWatch = 0;

/** The same in the background, because a node that is down delays the response by seconds. */
export async function watchNodes() {
  if (Date.now() >= nextWatch) {
    nextWatch = Infinity;
    await nodeHealth().catch(() => {}); // the page's own calls report errors
    nextWatch = Date.now() + WATCH_MS;
  }
}
