// What the console's tests and its screenshot share: Debian's Chromium, and the check of accessibility.
const assert = require("node:assert/strict");
const { source } = require("axe-core");
const { chromium } = require("playwright-core");

/** @typedef {import("playwright-core").Page} Page */

/** Long enough for a failover on a busy machine. */
const WAIT_MS = 60000;

/**
 * Runs steps in a new page. Fails if a script fails, a dialog opens, the content security policy refuses
 * something, or the page asks another host.
 * @param {import("playwright-core").BrowserContextOptions} options
 * @param {(page: Page) => Promise<void>} steps
 * @returns {Promise<void>}
 */
async function browse(options, steps) {
  // Root has no sandbox, and no name but these two resolves.
  const args = ["--no-sandbox", "--host-resolver-rules=MAP other.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
  const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: [...args, "--no-proxy-server"] });
  try {
    const page = await (await browser.newContext(options)).newPage();
    /** @type {string[]} */
    const faults = [];
    page.setDefaultTimeout(WAIT_MS);
    page.on("pageerror", (error) => faults.push(error.message));
    page.on("dialog", (dialog) => faults.push(`dialog: ${dialog.message()}`));
    page.on("console", (line) => /Content.Security.Policy/.test(line.text()) && faults.push(line.text()));
    page.on("request", (it) => /^http:\/\/(127\.0\.0\.1|other\.test):/.test(it.url()) || faults.push(it.url()));
    await steps(page).catch(async (error) => {
      console.error(page.url(), await page.locator("body").innerText());
      throw error;
    });
    assert.deepEqual(faults, []);
  } finally {
    await browser.close();
  }
}

/**
 * Fails on serious findings in light or dark, and on a page that is wider than a phone.
 * @param {Page} page
 * @returns {Promise<void>}
 */
async function checkAccessibility(page) {
  const size = page.viewportSize() ?? { width: 1280, height: 720 };
  await page.evaluate(source);
  /** @type {["light" | "dark", number][]} */
  const looks = [["dark", 360], ["light", size.width]];
  for (const [colorScheme, width] of looks) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ ...size, width });
    /** @type {import("axe-core").AxeResults} */
    const { violations } = await page.evaluate("axe.run({ preload: false })");
    const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
    assert.deepEqual(serious.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), [], page.url());
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width, page.url());
  }
}

module.exports = { browse, checkAccessibility };
