// Judges what the nodes say of themselves: who leads, and who is silent, behind or nearly full.
import { bytes, count } from "./format.js";

export const VOTER = 3;
const BEHIND_ENTRIES = 10000; // both as in deploy/monitoring/alerts.yml
const LOW_DISK_BYTES = 2 ** 30;

function stateOf(member, leader) {
  const behind = leader ? leader.last_index - member.match : 0;
  if (member.node === leader?.node) {
    return ["leads", "good"];
  }
  if (!member.works) {
    return ["silent", "bad"];
  }
  if (!member.role) {
    return ["not a member", "warn"];
  }
  if (!leader) {
    return ["has no leader", "warn"];
  }
  return behind > BEHIND_ENTRIES ? [`${count(behind)} entries behind`, "warn"] : ["follows"];
}

function findingsOf({ node, role, works, own, full, state }) {
  return [
    !role && works && ["warn", `Node ${node} runs but is not a member. Add it, or stop it.`],
    role && !works && ["bad", `Node ${node} is silent. Start it again, or look at its network and its log.`],
    state[0].endsWith("behind") && [
      "warn",
      `Node ${node} is ${state[0]}. If that grows, look at its disk and network.`,
    ],
    full && [
      "bad",
      `Node ${node} is nearly full: ${own.disk_low || `${bytes(own.disk_free)} are left`}. Free some space, or purge a queue.`,
    ],
  ];
}

/** `answers`: of /console/nodes, at least one. A finding is [kind, sentence]. */
export function judge(answers) {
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
  const findings = [
    !leader && [
      "bad",
      `No node leads, so programs are not served. ${majority} of the ${voters.length} voting nodes must run and reach each other.`,
    ],
    differ && ["bad", "The states of the nodes differ. Run holdfast cluster status: it says which node to replace."],
    ...members.flatMap(findingsOf),
    leader && spare === 0 && voters.length > 1 && ["warn", "The next node that fails stops the service."],
  ].filter(Boolean);
  return { leader, view, members, spare, findings };
}
