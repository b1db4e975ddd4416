// Users are made in the console, and the console is what their rights allow.
const assert = require("node:assert/strict");
const { ROOT_TOKEN, call, fill } = require("../cluster.js");

const passwords = (password) => ({ password, again: password });

async function secret(reader, button, label) {
  await reader.does(button, { label }, "Copy it now", "dialog");
  const [text] = await reader.texts("dialog pre");
  await reader.press("Close");
  return text.split("=").at(-1);
}

exports.tokens_and_keys_work_until_they_are_taken_away = async (reader) => {
  const look = (token) => call("peek", { queue: "many/0030" }, token);
  await reader.open("users");
  await reader.does("Create user", { user: "bob" }, "Created bob");
  await reader.does("Grant permissions", { scope: "many/*", receive: true }, "are set");
  const token = await secret(reader, "Create token", "mailer");
  const key = await secret(reader, "Create access key", "celery");
  await Promise.all([look(token), look(key)]);
  await reader.inspect();
  await reader.does("Limit connections", { limit: 9 }, "is set");
  await reader.sees("At most 9 connections");
  await reader.does(["Revoke", "mailer"], {}, "Revoked");
  await assert.rejects(look(token), /AuthFailed/);
  await reader.does("Change", { receive: false }, "are set");
  await assert.rejects(look(key), /AccessDenied/);
  await reader.does("Disable", {}, "Disabled");
  await reader.does("Set a password", passwords("does not enable"), "is set");
  await assert.rejects(look(key), /AuthFailed/);
  await reader.press("Enable");
  await reader.sees("is disabled", "main", false);
  await reader.does("Delete", { confirmed: "bob" }, "Deleted bob");
  await reader.sees("bob", "main", false);
};

exports.ending_access_asks_about_dependents = async (reader) => {
  const [source, own] = ["leaving/source", "leaving/own"];
  await reader.open("users");
  await reader.does("Create user", { user: "pat" }, "Created pat");
  await reader.does("Grant permissions", { scope: source, manage: true }, "are set");
  await call("grant-set", { user: "pat", scope: own, rights: 4 });
  const token = await secret(reader, "Create token", "laptop");
  await call("queue-create", { queue: own }, token);
  await call("queue-create", { queue: source, attributes: { dead_letter: own } }, token);
  await call("push-set", { queue: own, attributes: { url: "http://127.0.0.1:9/pat" } }, token);
  await reader.does(["Change", source], { manage: false }, `dead-letter target ${own} of ${source}`, "dialog");
  await reader.answer({}, "Choose to keep or to remove", "dialog");
  await reader.answer({ choice: "remove" }, "are set");
  await reader.does("Disable", {}, "push target http://127.0.0.1:9/pat", "dialog");
  await assert.rejects(call("peek", { queue: own }, token), /AuthFailed/);
  await reader.answer({ choice: "keep" }, "Disabled pat");
  await reader.does("Delete", { confirmed: "pat" }, "Nothing was changed", "dialog");
  await reader.answer({ choice: "remove" }, "Deleted pat");
  assert.ok(!(await call("push-list", {})).targets?.some(({ queue }) => queue === own));
  for (const queue of [own, source]) {
    await call("queue-delete", { queue }); // This would fail if `own` were still a dead-letter target.
  }
};

exports.the_schedule_permission_offers_only_its_actions = async (reader) => {
  const queue = "many/0031";
  await fill(queue, 1, { body: "later", delay: "1h" });
  await reader.open("users");
  await reader.does("Create user", { user: "eve", ...passwords("correct horse") }, "Created eve");
  await reader.does("Grant permissions", { scope: queue, receive: true, schedule: true }, "are set");
  await reader.signOut();
  await reader.signIn({ user: "eve", password: "correct horse" });
  await reader.sees("eve", "#who");
  await reader.open(`queue/${queue}`, "later");
  assert.deepEqual(await reader.texts(".actions button"), ["Deliver now", "Reschedule", "Delete"]);
  await reader.does("Reschedule", { delay: "2h" }, "Rescheduled 1 message");
  await reader.does("Delete", {}, "Deleted 1 message");
  await reader.signOut();
  await reader.signIn({ token: ROOT_TOKEN });
  await reader.sees("root", "#who");
};

exports.a_team_sees_its_full_budget_and_queue = async (reader) => {
  await call("queue-create", { queue: "team/mail", attributes: { max_messages: 25 } });
  await fill("team/mail", 25, { body: "x".repeat(41800) });
  await call("policy-set", { pattern: "team/*", attributes: {}, max_total_bytes: 1 << 20 });
  await reader.open("users");
  await reader.does("Create user", { user: "team", ...passwords("correct horse") }, "Created team");
  await reader.does("Grant permissions", { scope: "team/*", manage: true }, "are set");
  await reader.signOut();
  await reader.signIn({ user: "team", password: "correct horse" });
  await reader.sees("team", "#who");
  await reader.open("cluster", "Its largest queue is team/mail");
  await reader.open("queue/team/mail", "is used up, so sends fail");
  await reader.sees("max_messages is 25");
  await reader.open("policies", "100%");
  await reader.signOut();
  await reader.signIn({ token: ROOT_TOKEN });
  await reader.sees("root", "#who");
  await call("policy-set", { pattern: "team/*", attributes: {} });
  await call("queue-delete", { queue: "team/mail", force: true });
};

exports.a_user_sees_and_does_only_what_it_may = async (reader) => {
  await reader.open("users");
  await reader.does("Create user", { user: "ann", password: "a", again: "b" }, "do not match", "dialog");
  await reader.answer(passwords("elf Zeichen"), "at least 12 characters", "dialog");
  await reader.answer(passwords("correct hörse"), "Created ann");
  await reader.does("Grant permissions", { scope: "many/004*", receive: true }, "are set");
  await reader.does("Grant permissions", { scope: "many/0077", send: true }, "are set");
  await reader.open("users");
  await reader.does("Create user", { user: "ann" }, "already", "dialog");
  await reader.press("Close");
  await reader.signOut();
  await reader.signIn({ user: "ann", password: "wrong" });
  await reader.page.waitForSelector("form [role=alert]:not(:empty)");
  await reader.inspect();
  await reader.signIn({ user: "ann", password: "correct hörse" });
  await reader.sees("Permission denied");
  await reader.open("queues", "many/0077");
  assert.equal((await reader.texts("tbody tr")).length, 11);
  await reader.open("queue/many/0077", "Wait time");
  assert.deepEqual(await reader.texts("main button"), ["Send"]);
  await reader.open("queue/many/0001", "Permission denied");
  await reader.open("cluster", "leader");
  assert.deepEqual(await reader.texts("main button, figure"), []);
  const foreignKey = await reader.page.evaluate(async () => {
    const { request } = await import("./console/call.js");
    return request("POST", "/console/key", { user: "bob", name: "celery" }).catch(({ http }) => http);
  });
  assert.equal(foreignKey, 403);
  for (const path of ["/console/clients", "/console/nodes?hour=1"]) {
    const ask = async (to) => (await import("./console/call.js")).request("POST", to, {}).catch(({ http }) => http);
    assert.equal(await reader.page.evaluate(ask, path), 403);
  }
  await reader.press("ann");
  await reader.does("Set a password", passwords("battery staple"), "Sign in", "h1");
  await reader.signIn({ user: "ann", password: "battery staple" });
  await reader.sees("User ann");
  await reader.signOut();
  await reader.signIn({ token: ROOT_TOKEN });
  await reader.sees("root", "#who");
};
