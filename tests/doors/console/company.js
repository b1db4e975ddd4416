// Runs an identity provider and oauth2-proxy, in a folder that company.py has prepared.
const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const { once } = require("node:events");
const { existsSync, readFileSync } = require("node:fs");
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");

/** Its form takes any password. A file `removed-PERSON` removes that person. It also serves the page of another site. */
async function startProvider(address, proxy) {
  const { default: Provider } = await import(require.resolve("oidc-provider"));
  const client = { client_id: "holdfast", client_secret: readFileSync("oidc-secret", "utf8") };
  const account = (sub) => ({ accountId: sub, claims: () => ({ sub, email: sub, email_verified: true }) });
  const provider = new Provider(address, {
    clients: [
      { ...client, redirect_uris: [`${proxy}/oauth2/callback`], grant_types: ["authorization_code", "refresh_token"] },
    ],
    claims: { email: ["email", "email_verified"] },
    findAccount: (_, sub) => (existsSync(`removed-${sub}`) ? undefined : account(sub)),
    issueRefreshToken: () => true,
  });
  // Its pages would load a font from the internet.
  provider.use(async (context, next) => {
    await next();
    context.set("Content-Security-Policy", "style-src 'none'");
  });
  const form = `<form method=post action="${proxy}/v1/queues/mail/messages"><input name=a><button>Go</button></form>`;
  const serve = provider.callback();
  const server = http.createServer((request, response) =>
    request.url === "/other" ? response.setHeader("Content-Type", "text/html").end(form) : serve(request, response),
  );
  await once(server.listen(new URL(address).port, "127.0.0.1"), "listening");
}

async function startProxy(address) {
  const flags = `${readFileSync("proxy.flags", "utf8")} --email-domain example.org
    --redirect-url ${address}/oauth2/callback --cookie-secret ${randomBytes(16).toString("hex")} --cookie-secure=false
    --skip-provider-button --request-logging=false`;
  const child = spawn("oauth2-proxy", flags.split(/\s+/), { stdio: "inherit" });
  process.on("exit", () => child.kill("SIGKILL"));
  while (!(await fetch(`${address}/ping`).catch(() => false))) {
    assert.equal(child.exitCode, null, "oauth2-proxy has ended");
    await sleep(50);
  }
}

/** Both run until this process ends. */
async function startCompany(provider, proxy) {
  await startProvider(provider, proxy);
  await startProxy(proxy);
}

module.exports = { startCompany };

// As a program, it serves until its input is closed.
if (require.main === module) {
  startCompany(...process.argv.slice(2).map((address) => `http://${address}`)).then(() => {
    process.stdin.on("end", () => process.exit(0)).resume();
  });
}
