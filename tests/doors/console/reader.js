// Somebody in front of Chromium: finds things by the words on them, clicks with the mouse, and reads.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const puppeteer = require("puppeteer-core");
const { LONG, PATIENCE_MS, WORK, gateway, until } = require("./cluster.js");

const MARKUP = '<img src=x onerror=alert(1)>&amp;"';
const SCREENS = { desktop: { width: 1280, height: 860 }, phone: { width: 375, height: 812 } };

class Reader {
  errors = [];

  async start() {
    const args = ["--disable-gpu", "--disable-quic", "--disable-component-update", "--lang=en-US"];
    this.browser = await puppeteer.launch({
      executablePath: process.env.CHROMIUM,
      args: process.getuid() === 0 ? [...args, "--no-sandbox"] : args,
      userDataDir: `${WORK}/browser`,
      downloadBehavior: { policy: "allow", downloadPath: `${WORK}/downloads` },
      defaultViewport: SCREENS.desktop,
      timeout: PATIENCE_MS,
    });
    [this.page] = await this.browser.pages();
    this.page.setDefaultTimeout(PATIENCE_MS);
    this.page.on("pageerror", (error) => this.errors.push(error.message));
    this.page.on(
      "console",
      (message) => /Security Policy|Trusted/.test(message.text()) && this.errors.push(message.text()),
    );
    await this.page.emulateTimezone("Asia/Tokyo");
    this.page.on("request", (request) => {
      if (request.url().startsWith(gateway.url) && !request.url().startsWith(`${gateway.url}/mq`)) {
        this.errors.push(`outside the public path: ${request.url()}`);
      }
    });
    await this.page.goto(`${gateway.url}/mq`);
  }

  wait(condition, ...values) {
    return this.page.waitForFunction(condition, { polling: 50 }, ...values);
  }

  /** Until the page has this text, or with `wanted` false until it has not. */
  async sees(text, where = "main", wanted = true) {
    await this.wait(
      (what, inside, want) =>
        !document.querySelector("[aria-busy]") &&
        Boolean(document.querySelector(inside)?.innerText.includes(what)) === want,
      text,
      where,
      wanted,
    ).catch((cause) => {
      throw new Error(`${where} should ${wanted ? "" : "not "}say: ${text}`, { cause });
    });
  }

  texts(selector) {
    return this.page.$$eval(selector, (all) => all.map((one) => one.textContent));
  }

  async open(path, text = "") {
    await this.page.evaluate(
      (hash) =>
        location.hash === hash ||
        new Promise((resolve) => {
          addEventListener("hashchange", () => resolve(), { once: true });
          location.hash = hash;
        }),
      `#/${path}`,
    );
    await this.sees(text);
  }

  /** The button or link of this name: in the dialog if one is open; in the row that has the text `beside`. */
  find(name, beside) {
    return this.wait(
      (what, near) => {
        const within = document.querySelector("dialog[open]") ?? document.body;
        const fits = (one) =>
          one.firstChild?.textContent === what && (!near || one.closest("tr")?.textContent.includes(near));
        return !document.querySelector("[aria-busy]") && [...within.querySelectorAll("button, a, summary")].find(fits);
      },
      name,
      beside,
    ).catch((cause) => {
      throw new Error(`there is nothing to press called ${name}`, { cause });
    });
  }

  async press(name, beside) {
    await this.click(await this.find(name, beside));
  }

  /** Click this element. If it links to another page of the console, wait until that page starts to load. */
  async click(found) {
    // A refresh may move it between aiming and clicking; only a click that hits it while it is enabled is let through.
    const aim = await found.evaluateHandle((target) => {
      const state = { hit: false, navigating: Boolean(target.hash) && target.hash !== location.hash };
      addEventListener("hashchange", () => (state.navigating = false), { once: true });
      addEventListener(
        "click",
        function check(event) {
          state.hit = target.contains(event.target) && !target.ariaDisabled;
          if (state.hit) {
            removeEventListener("click", check, true);
          } else {
            event.preventDefault();
            event.stopPropagation();
          }
        },
        true,
      );
      return state;
    });
    await until(async () => {
      await found.click();
      return aim.evaluate(({ hit }) => hit);
    });
    // The browser reports a new address some time after the click. Until then the old page does not look busy,
    // so the next step would find its elements just before they are removed.
    await this.wait(({ navigating }) => !navigating, aim);
  }

  async fill(fields, where = "dialog[open]") {
    await this.page.waitForSelector(where);
    await this.page.$eval(
      where,
      (form, values) => {
        for (const [name, value] of Object.entries(values)) {
          const input = form.querySelector(`[name=${name}]`);
          input[input.type === "checkbox" ? "checked" : "value"] = value;
        }
      },
      fields,
    );
  }

  /** Fill in the open dialog and send it. `said` must be the outcome; with `where`, stand there instead. */
  async answer(fields, said, where = "#outcome") {
    await this.fill(fields);
    await this.page.$eval("#outcome", (outcome) => outcome.replaceChildren());
    await this.click(await this.page.$("dialog[open] .primary"));
    await this.sees(said, where);
  }

  /** Press a button, `name` or [name, beside], and answer its dialog. */
  async does(name, ...answer) {
    await this.press(...[name].flat());
    await this.answer(...answer);
  }

  async signIn(login) {
    await this.page.waitForFunction(() => document.activeElement.closest("main form"));
    await this.fill({ user: "", password: "", token: "", ...login }, "main form");
    await this.press("Sign in");
  }

  async signOut() {
    const button = await this.page.waitForSelector("#who button:not([aria-disabled])");
    await Promise.all([this.page.waitForNavigation(), button.click()]);
  }

  async downloaded(name) {
    const path = `${WORK}/downloads/${name}`;
    await until(() => fs.statSync(path, { throwIfNoEntry: false })?.size);
    return path;
  }

  /** Is the top of this element on the first screen of the page? */
  isOnFirstScreen(selector) {
    return this.page.$eval(selector, (one) => one.getBoundingClientRect().top + scrollY + 40 < innerHeight);
  }

  async screen(size, scheme) {
    await this.page.setViewport(SCREENS[size]);
    await this.page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: scheme }]);
  }

  /** No markup of users became an element, nothing is wider than the screen, and axe finds nothing serious. */
  async inspect() {
    assert.equal(await this.page.$("main img, dialog img"), null);
    if (!(await this.page.evaluate(() => "axe" in window))) {
      await this.page.evaluate(fs.readFileSync(require.resolve("axe-core/axe.min.js"), "utf8"));
    }
    for (const screen of [...(LONG || process.env.WALKS ? [["phone", "dark"]] : []), ["desktop", "light"]]) {
      await this.screen(...screen);
      const found = await this.page.evaluate(async () => {
        const { violations } = await window.axe.run({ resultTypes: ["violations"] });
        const wide = [...document.querySelectorAll("html, dialog[open]")].filter(
          (one) => one.scrollWidth > one.clientWidth,
        );
        return [
          ...violations
            .filter(({ impact }) => ["serious", "critical"].includes(impact))
            .map(({ id, nodes }) => `${id}: ${nodes[0].html}`),
          ...wide.map((one) => `${one.tagName} is too wide`),
        ];
      });
      assert.deepEqual(found, [], `${screen}: ${found}`);
    }
  }
}

module.exports = { MARKUP, Reader };
