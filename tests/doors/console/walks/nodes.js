// The nodes: without a majority, and as they are handed leadership, removed and added.
const assert = require("node:assert/strict");
const { ROOT_TOKEN, call, local, until } = require("../cluster.js");

exports.without_a_majority_one_can_sign_in_and_see_why = async (reader) => {
  const { members, leader_id } = await call("node-status");
  const left = members.find(({ node, reachable }) => reachable && node !== leader_id);
  await reader.open("cluster");
  for (const { node } of members.filter((one) => one !== left && one.reachable)) {
    await local("kill", node);
  }
  await reader.sees("The cluster has no leader");
  await reader.press("Sign out");
  await reader.sees("could not end the session", "dialog");
  await reader.press("Close");
  await reader.signIn({ token: ROOT_TOKEN });
  await reader.sees(`Node ${leader_id} is down`);
  await reader.inspect();
  await local("start");
  await reader.sees("All nodes are healthy");
  await reader.sees("down", "main", false);
};

exports.a_node_is_made_leader_and_another_is_replaced = async (reader) => {
  const old = await local("leader");
  const next = String((old % 3) + 1);
  const votes = async () =>
    (await call("node-status")).members.some(({ node, role }) => node === Number(old) && role === 3);
  await reader.open("cluster");
  await reader.does(["Make leader", `Node ${next}`], {}, "Leadership moved");
  await reader.sees(`Node ${next} leader`, "[data-key=Nodes] tbody");
  await reader.does("Compare states", {}, "at entry", "dialog");
  assert.equal((await reader.texts("dialog dd")).length, 3);
  await reader.press("Close");
  await reader.does(["Remove", `Node ${old}`], { confirmed: old }, "is removed");
  assert.equal(await votes(), false);
  for (const step of ["kill", "wipe", "start-node"]) {
    await local(step, old);
  }
  await reader.sees(`Node ${old} not a member`);
  await reader.does("Add a node", { node: 9 }, "9", "dialog [role=alert]");
  await reader.press("Close");
  await reader.does("Add", {}, "is added");
  await until(votes);
};

/** Real nodes are not full, behind or of an old level on demand: their answers are altered on the way. */
exports.a_full_or_lagging_node_and_an_old_level_are_named = async (reader) => {
  await reader.open("cluster");
  await reader.page.evaluate(() => {
    const real = fetch;
    const altered = (one) => ({
      ...one,
      level: 1,
      members: one.members.map((member) => (member.node === 3 ? { ...member, condition: "slow: its disk" } : member)),
      disk_free: one.node === 2 ? 2 ** 29 : 2 ** 40,
    });
    window.fetch = async (path, options) => {
      const answer = await real(path, options);
      return path === "./console/nodes" && answer.ok ? Response.json((await answer.json()).map(altered)) : answer;
    };
  });
  await reader.sees("Node 2 is low on disk space: 512");
  await reader.sees("Node 3 is slow: its disk", "#findings");
  await reader.does("Raise the level", {}, "is raised");
  await reader.page.reload();
};
