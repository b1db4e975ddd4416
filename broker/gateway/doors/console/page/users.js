// Users with their passwords, rights, tokens and access keys.
import { call, everything, learnRights, may, me, RIGHTS, request } from "./call.js";
import { withDependents } from "./dependents.js";
import { ask, show } from "./dialog.js";
import { node } from "./dom.js";
import { some, time } from "./format.js";
import { badge, button, link, notice, PAGE_ROWS, pager, section, table } from "./parts.js";
import { go, refresh } from "./route.js";
import { newToken, verifierOf } from "./secrets.js";

const MEANINGS = {
  view: "look at messages, jobs and counts, and change nothing",
  send: "send and publish",
  receive: "receive and ack messages; includes view",
  schedule: "cancel and reschedule messages",
  manage: "create, change, purge and delete; includes the four above",
  backup: "take backups and run an archive; only with the scope *",
  cluster: "manage nodes, connections and users; only with the scope *",
};

/** No operation shows one user: list from just before its name. Every sign of a name sorts before "~". */
async function lookUp(name) {
  const after = `${name.slice(0, -1)}${String.fromCharCode(name.charCodeAt(name.length - 1) - 1)}~`.slice(0, 64);
  return (await call("user-list", { after, limit: 1 })).users?.find((one) => one.user === name);
}

const passwordFields = (required) => [
  {
    name: "password",
    label: "Password",
    type: "password",
    autocomplete: "new-password",
    required,
    hint: !required && "Leave empty to allow only tokens.",
  },
  { name: "again", label: "Repeat the password", type: "password", autocomplete: "new-password", required },
];

function verifier({ password, again }) {
  if (password !== again) {
    throw new Error("The passwords do not match.");
  }
  return password && verifierOf(password);
}

function create() {
  ask({
    title: "Create user",
    fields: [{ name: "user", label: "Name", required: true }, ...passwordFields(false)],
    action: "Create user",
    act: async (given) => {
      if (await lookUp(given.user)) {
        throw new Error(`The user ${given.user} already exists.`);
      }
      await call("user-set", { user: given.user, ...(await verifier(given)) });
      go("user", given.user);
      return `Created ${given.user}.`;
    },
  });
}

function setPassword(user) {
  ask({
    title: `Set a new password for ${user}`,
    text: "Connections and console sessions that used the old password are closed.",
    fields: passwordFields(true),
    action: "Set the password",
    act: async (given) => {
      const disabled = may("cluster") && (await lookUp(user))?.disabled;
      await call("user-set", { user, disabled, ...(await verifier(given)) });
      return "The password is set.";
    },
  });
}

function limitConnections(user, old) {
  ask({
    title: `Limit the connections of ${user}`,
    text: "Logins above the limit are rejected, but open connections are kept. A gateway's connections for this user count too.",
    fields: [
      {
        name: "limit",
        label: "Connections per node",
        type: "number",
        value: old,
        hint: "Leave empty to use the max-connections-per-user option.",
      },
    ],
    action: "Set the limit",
    act: ({ limit = 0 }) => call("user-limit", { user, limit }).then(() => "The limit is set."),
  });
}

const ownWarning = (user) =>
  user === me.user && node("b", {}, " This is your own account, so you could lock yourself out.");

function disable(user) {
  const change = (on_dependents) =>
    call("user-set", { user, disabled: true, on_dependents }).then(() => `Disabled ${user}.`);
  ask({
    title: `Disable ${user}?`,
    text: [
      "The user is disconnected and cannot log in until you enable the account. Permissions and tokens are kept.",
      ownWarning(user),
    ],
    action: "Disable",
    danger: true,
    act: () => withDependents({ user }, change, true),
  });
}

function remove(user, tokens) {
  ask({
    title: `Delete the user ${user}?`,
    text: [
      `This also deletes the user's permissions and ${some(tokens.length, "token")}, and closes their connections.`,
      ownWarning(user),
    ],
    confirm: user,
    action: "Delete the user",
    act: () =>
      withDependents({ user }, async (on_dependents) => {
        await call("user-remove", { user, on_dependents });
        go("users");
        return `Deleted ${user}.`;
      }),
  });
}

function grant(user, old) {
  ask({
    title: old ? `Permissions of ${user} on ${old.scope}` : `Grant permissions to ${user}`,
    text: [
      "These replace the permissions for the same scope immediately.",
      old && " Clear all boxes to revoke them.",
      ownWarning(user),
    ],
    fields: [
      !old && {
        name: "scope",
        label: "Scope",
        hint: "A queue or topic name, a prefix such as orders/*, or * for everything.",
        required: true,
      },
      ...Object.entries(RIGHTS).map(([name, bit]) => ({
        name,
        label: name,
        hint: MEANINGS[name],
        type: "checkbox",
        value: old && old.rights & bit,
      })),
    ],
    action: "Set permissions",
    act: (given) => {
      const rights = Object.entries(RIGHTS).reduce((sum, [name, bit]) => sum + (given[name] ? bit : 0), 0);
      if (!old && rights === 0) {
        throw new Error("Choose at least one permission.");
      }
      const fields = { user, scope: old?.scope ?? given.scope, rights };
      return withDependents(fields, async (on_dependents) => {
        await call("grant-set", { ...fields, on_dependents });
        await learnRights();
        return "The permissions are set.";
      });
    },
  });
}

async function storeToken(fields) {
  const { secret, hash } = await newToken();
  await call("token-create", { ...fields, hash });
  return secret;
}

async function storeKey(fields) {
  const { id, secret } = await request("POST", "/console/key", fields);
  return `AWS_ACCESS_KEY_ID=${id}\nAWS_SECRET_ACCESS_KEY=${secret}`;
}

function makeSecret(user, tokens, noun, store) {
  ask({
    title: `New ${noun} for ${user}`,
    fields: [
      { name: "label", label: "Name", hint: "For example, the application that will use it.", required: true },
      { name: "expires_at", label: "Expires", type: "datetime-local", hint: "Leave empty for no expiry." },
    ],
    action: `Create ${noun}`,
    act: async ({ label, expires_at }) => {
      if (tokens.some(({ name }) => name === label)) {
        throw new Error("This name is in use. Choose another, or revoke the old one first.");
      }
      const secret = await store({ user, name: label, expires_at });
      refresh();
      show(
        `The ${noun} ${label}`,
        node("p", {}, "Copy it now: it is not shown again."),
        node("pre", { tabindex: "0", class: "secret" }, secret),
      );
    },
  });
}

function revoke(user, name) {
  ask({
    title: `Revoke ${name}?`,
    text: "Clients that use it are disconnected and cannot log in again.",
    action: "Revoke",
    danger: true,
    act: () => call("token-revoke", { user, name }).then(() => `Revoked ${name}.`),
  });
}

export async function user(name) {
  const admin = may("cluster");
  const [grants, tokens, about] = await Promise.all([
    everything("grant-list", { user: name }, "grants", "scope"),
    everything("token-list", { user: name }, "tokens", "name"),
    admin && lookUp(name),
  ]);
  const enable = () => call("user-set", { user: name }).then(() => `Enabled ${name}.`);
  return {
    title: `User ${name}`,
    actions: [
      button("Set a password", () => setPassword(name)),
      admin && [
        button("Limit connections", () => limitConnections(name, about?.limit)),
        about?.disabled ? button("Enable", enable) : button("Disable", () => disable(name), "danger"),
        button("Delete", () => remove(name, tokens), "danger"),
      ],
    ],
    content: [
      about?.disabled && notice("warn", "This user is disabled and cannot log in."),
      about?.limit && notice("", `At most ${some(about.limit, "connection")} per node.`),
      section(
        "Permissions",
        admin && button("Grant permissions", () => grant(name)),
        table({
          label: "Permissions",
          items: grants,
          key: "scope",
          none: "This user has no permissions yet.",
          columns: [
            ["Scope", ({ scope }) => node("code", {}, scope), "long"],
            [
              "Permissions",
              ({ rights }) =>
                Object.keys(RIGHTS)
                  .filter((right) => rights & RIGHTS[right])
                  .join(", "),
              "long",
            ],
            admin && ["Actions", (old) => button("Change", () => grant(name, old))],
          ],
        }),
      ),
      section(
        "Tokens and keys",
        [
          button("Create token", () => makeSecret(name, tokens, "token", storeToken)),
          button("Create access key", () => makeSecret(name, tokens, "key", storeKey)),
        ],
        table({
          label: "Tokens and keys",
          items: tokens,
          key: "name",
          none: "No tokens or keys. Create a token for an application, or an access key for an SQS, MNS or RocketMQ client.",
          columns: [
            ["Name", (token) => token.name, "long"],
            ["Created", ({ created_at }) => time(created_at), "half"],
            ["Expires", ({ expires_at }) => time(expires_at) || "never", "half"],
            ["Actions", (token) => button("Revoke", () => revoke(name, token.name), "danger")],
          ],
        }),
      ),
    ],
  };
}

export async function users(_, { after }) {
  const { users: items, more } = await call("user-list", { after, limit: PAGE_ROWS });
  return {
    title: "Users",
    actions: button("Create user", create, "primary"),
    content: [
      !me.user &&
        notice(
          "warn",
          "Authentication is off, so permissions are not enforced. To turn it on, start the nodes and the gateway with the auth option.",
        ),
      table({
        label: "Users",
        items,
        key: "user",
        none: "There are no users. Create one for each person and each application.",
        columns: [
          ["User", (one) => [link("user", one.user), one.disabled && [" ", badge("disabled", "warn")]], "long"],
          ["Logs in with", ({ password }) => (password ? "password or token" : "token only"), "half"],
          ["Created", ({ created_at }) => time(created_at), "half"],
          ["A token expires", ({ token_expires_at }) => time(token_expires_at), "half"],
        ],
      }),
      pager(more && items.at(-1).user),
    ],
  };
}
