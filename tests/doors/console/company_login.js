// Runs an identity provider and oauth2-proxy, and signs in to the console in Chromium. company_login.py starts it.
const assert = require("node:assert/strict");
const puppeteer = require("puppeteer-core");
const { startCompany } = require("./company.js");

const [PROVIDER, PROXY, GATEWAY] = process.argv.slice(2).map((address) => `http://${address}`);
const PATIENCE_MS = Number(process.env.HOLDFAST_PATIENCE) * 1000;
const AS_ANN = { "X-Forwarded-Email": "ann@example.org" };

const press = (page, selector) => Promise.all([page.waitForNavigation(), page.click(selector)]);
const shows = (page, selector, text) =>
  page.waitForFunction((one, part) => document.querySelector(one)?.textContent.includes(part), {}, selector, text);

async function signIn(browser, person, headers = {}) {
  const page = await (await browser.createBrowserContext()).newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  await page.setExtraHTTPHeaders(headers);
  await page.goto(PROXY);
  await page.type("[name=login]", person);
  await page.type("[name=password]", "any");
  await press(page, "button");
  await press(page, "button"); // the consent
  return page;
}

/** Gives "OK" or the status. It calls the API as the page's own buttons do. */
const call = (page, operation, fields) =>
  page.evaluate(
    async (name, body) =>
      (await import("/console/call.js")).call(name, body).then(
        () => "OK",
        (error) => error.status ?? error.http,
      ),
    operation,
    fields,
  );

async function main() {
  await startCompany(PROVIDER, PROXY);
  const args = ["--disable-gpu", "--disable-quic", "--disable-component-update"];
  const browser = await puppeteer.launch({
    executablePath: process.env.CHROMIUM,
    args: process.getuid() === 0 ? [...args, "--no-sandbox"] : args,
    timeout: PATIENCE_MS,
  });

  const ann = await signIn(browser, "ann@example.org");
  await shows(ann, "#who", "ann@example.org as ann:example.org");
  await ann.goto(`${PROXY}/#/queues`);
  await ann.reload(); // She signs in only once.
  await shows(ann, "#main", "mail");
  assert.equal(await call(ann, "pause", { queue: "mail", mode: "receive" }), "OK");

  // The provider has another port of the same host, so the browser sends the proxy's cookie with its form.
  await ann.goto(`${PROVIDER}/other`);
  const [forged] = await press(ann, "button");
  assert.equal(forged.status(), 403);
  assert.match(await forged.text(), /cross-site/);

  // Bob sends her name through the proxy.
  const bob = await signIn(browser, "bob@example.org", AS_ANN);
  await shows(bob, "#who", "bob@example.org as staff");
  assert.equal(await call(bob, "queue-purge", { queue: "mail" }), "AccessDenied");
  const headers = { ...AS_ANN, Accept: "application/json" };
  assert.equal((await fetch(`${PROXY}/console/session`, { headers })).status, 401);
  assert.equal((await fetch(`${GATEWAY}/console/session`, { headers })).status, 403);

  await bob.deleteCookie(...(await bob.cookies()));
  await shows(bob, "#main", "The session of bob@example.org has ended");
  await browser.close();
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
