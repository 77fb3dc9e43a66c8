// What the console's tests and its screenshot share: the browser, a visitor's steps, and the check of accessibility.
const assert = require("node:assert/strict");
const { existsSync } = require("node:fs");
const path = require("node:path");
const axe = require("axe-core");
const { chromium, firefox } = require("playwright-core");

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("playwright-core").Locator} Locator */

/** Whatever takes longer has hung, however slow the machine is. */
const WAIT_MS = 300_000;

/** Between two loads of a page that does not refresh itself. */
const RELOAD_PAUSE_MS = 500;

const PHONE_WIDTH = 360;

/** The pages of the tests: the console, and a foreign site on the same machine. */
const LOCAL_URL = /^https?:\/\/(127\.0\.0\.1|other\.test):/;

/** Only those two hosts resolve. Playwright itself turns off the browser's updates and background requests. */
const CHROMIUM_ARGUMENTS = [
  "--host-resolver-rules=MAP other.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  "--no-proxy-server",
];

/** Firefox resolves no name at all. */
const FIREFOX_PREFERENCES = { "network.dns.disabled": true, "network.proxy.type": 0 };

/**
 * @param {string} program `chromium`, or one of Firefox
 * @returns {Promise<import("playwright-core").Browser>}
 */
function launch(program) {
  const directories = (process.env.PATH ?? "").split(path.delimiter);
  const executablePath = directories.map((directory) => path.join(directory, program)).find(existsSync);
  assert.ok(executablePath, `there is no ${program} on the PATH`);
  if (program === "chromium") {
    return chromium.launch({ executablePath, args: CHROMIUM_ARGUMENTS });
  }
  // This channel drives an unmodified Firefox.
  return firefox.launch({ channel: "moz-firefox", executablePath, firefoxUserPrefs: FIREFOX_PREFERENCES });
}

/**
 * Collects what no page may do: fail in a script, open a dialog, break its content security policy, ask another host.
 * @param {Page} page
 * @returns {string[]} a list that grows
 */
function collectFaults(page) {
  /** @type {string[]} */
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("dialog", (dialog) => faults.push(`dialog: ${dialog.message()}`));
  page.on("console", (message) => {
    if (/Content.Security.Policy/.test(message.text())) {
      faults.push(message.text());
    }
  });
  page.on("request", (request) => {
    if (!LOCAL_URL.test(request.url())) {
      faults.push(`request: ${request.url()}`);
    }
  });
  return faults;
}

/**
 * Runs steps one after the other in a new page. If one fails, prints its name and what the page says.
 * @param {import("playwright-core").BrowserContextOptions} options
 * @param {((page: Page) => Promise<void>)[]} steps
 * @param {string} program
 * @returns {Promise<void>}
 */
async function browse(options, steps, program = "chromium") {
  const browser = await launch(program);
  try {
    const page = await browser.newPage(options);
    const faults = collectFaults(page);
    page.setDefaultTimeout(WAIT_MS);
    for (const step of steps) {
      try {
        await step(page);
        assert.deepEqual(faults, []);
      } catch (error) {
        console.error(`${step.name} failed at ${page.url()}:\n${await page.locator("body").innerText()}`);
        throw error;
      }
    }
  } finally {
    await browser.close();
  }
}

/**
 * Runs an action while a live page stands still, as it does for as long as a finger is down.
 * @param {Page} page
 * @param {() => Promise<void>} action
 * @returns {Promise<void>}
 */
async function whileStill(page, action) {
  await page.waitForLoadState();
  await page.dispatchEvent("body", "pointerdown");
  await action();
  await page.dispatchEvent("body", "pointerup");
}

/**
 * Clicks a link or button, and waits until the page that it leads to has loaded.
 * @param {Locator} target
 * @returns {Promise<void>}
 */
async function navigate(target) {
  const page = target.page();
  await page.waitForLoadState();
  await target.waitFor();
  // The target is not replaced between aiming and clicking.
  await page.dispatchEvent("body", "pointerdown");
  await Promise.all([page.waitForEvent("load"), target.click()]);
}

/**
 * @param {Page | Locator} within
 * @param {string} name
 * @returns {Promise<void>}
 */
function follow(within, name) {
  return navigate(within.getByRole("link", { name, exact: true }).first());
}

/**
 * @param {Page | Locator} within
 * @param {string} name
 * @returns {Promise<void>}
 */
function press(within, name) {
  return navigate(within.getByRole("button", { name, exact: true }).first());
}

/**
 * Waits until a text is visible.
 * @param {Page | Locator} within
 * @param {string} text
 * @returns {Promise<void>}
 */
function see(within, text) {
  return within.getByText(text).first().waitFor();
}

/**
 * Waits for something on a page that does not refresh itself.
 * @param {Locator} target
 * @returns {Promise<void>}
 */
async function reloadUntil(target) {
  const deadline = Date.now() + WAIT_MS;
  // The check has no timeout of its own: on a busy machine, the first query of a page takes seconds.
  while (!(await target.isVisible())) {
    assert.ok(Date.now() < deadline, `${target} is not visible after ${WAIT_MS} ms`);
    await target.page().waitForTimeout(RELOAD_PAUSE_MS);
    await target.page().reload();
  }
}

/**
 * Fails on serious findings, and on a page that is wider than its window.
 * @param {Page} page
 * @param {"light" | "dark"} colorScheme
 * @param {{width: number, height: number}} size
 * @returns {Promise<void>}
 */
async function checkLook(page, colorScheme, size) {
  await page.emulateMedia({ colorScheme });
  await page.setViewportSize(size);
  /** @type {import("axe-core").AxeResults} */
  const { violations } = await page.evaluate("axe.run({ preload: false, resultTypes: ['violations'] })");
  const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
  const findings = serious.map(({ id, nodes }) => `${id}: ${nodes[0].html}`);
  assert.deepEqual(findings, []);
  assert.equal(await page.evaluate("document.documentElement.scrollWidth"), size.width);
}

/**
 * Checks the page on a dark phone, and then light and at its own size.
 * @param {Page} page
 * @returns {Promise<void>}
 */
function checkAccessibility(page) {
  const size = page.viewportSize();
  assert.ok(size);
  return whileStill(page, async () => {
    await page.evaluate(axe.source);
    await checkLook(page, "dark", { ...size, width: PHONE_WIDTH });
    await checkLook(page, "light", size);
  });
}

module.exports = { browse, checkAccessibility, follow, navigate, press, reloadUntil, see, whileStill };
