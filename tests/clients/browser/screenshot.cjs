// Saves the overview once its charts are full. Arguments: the console of `weir dev --sample`, and a file.
const { browse } = require("./browser.cjs");

const [url, path] = process.argv.slice(2);

/** The charts take a minute to fill. */
const FILL_TIMEOUT_MS = 180_000;

/** @param {import("playwright-core").Page} page */
async function saveOverview(page) {
  await page.goto(url);
  await page.getByText("last 60 s").first().waitFor({ timeout: FILL_TIMEOUT_MS });
  await page.screenshot({ path });
}

browse({ viewport: { width: 1180, height: 590 }, deviceScaleFactor: 1.5 }, [saveOverview]);
