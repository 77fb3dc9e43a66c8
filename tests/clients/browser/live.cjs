// The live tail with a pause, Back and a gap; a list whose row is ticked; and Back after a confirmation.
// Arguments: the address of a console, and the browser's program. The group `g` of the stream `jobs` has got the entry 1-0.
const assert = require("node:assert/strict");
const { browse, follow, navigate, press, see, whileStill } = require("./browser.cjs");

/** @typedef {import("playwright-core").Page} Page */

const [address, program] = process.argv.slice(2);

/**
 * Appends entries to `jobs`.
 * @param {number} count
 * @param {string} mark the value of their field
 */
async function append(count, mark) {
  const body = JSON.stringify(Array(count).fill({ mark }));
  const response = await fetch(`http://${address}/v1/streams/jobs/entries`, { method: "POST", body });
  assert.ok(response.ok, await response.text());
}

/** @param {Page} page */
function idsOf(page) {
  return page.locator("#entries td.id").allInnerTexts();
}

/** @param {Page} page */
async function aPauseKeepsItsRowsAlsoThroughBack(page) {
  await page.goto(`http://${address}/stream?key=jobs`);
  await follow(page, "Live tail");
  await append(30, "first");
  await see(page.locator("#entries"), "first");
  const shown = await idsOf(page);
  // The page stands still from here until the click.
  await page.dispatchEvent("body", "pointerdown");
  await append(200, "second");
  await follow(page, "Pause");
  await see(page, "200 entries behind");
  assert.deepEqual(await idsOf(page), shown);

  await navigate(page.locator("#entries td.id a").first());
  await page.goBack();
  await see(page, "Paused");
  assert.deepEqual(await idsOf(page), shown);
}

/** @param {Page} page */
async function aGapIsCountedAndLinked(page) {
  await follow(page, "Resume");
  await see(page.locator("#gap"), "150 entries");
  await append(70, "third");
  await see(page.locator("#gap"), "220 entries");
  await follow(page, "Show them");
  await see(page.locator("#entries tbody tr").first(), "second");
}

/** @param {Page} page */
async function aListGoesOnAfterARowIsUnticked(page) {
  await page.goto(`http://${address}/group?key=jobs&group=g`);
  const box = page.getByLabel("Select 1-0", { exact: true });
  await whileStill(page, () => box.check());
  await whileStill(page, () => box.uncheck());
  const row = page.locator("#pending tbody tr");
  await row.filter({ hasNotText: await row.locator("td").last().innerText() }).waitFor();
}

/** @param {Page} page */
async function backAfterAConfirmationShowsAPage(page) {
  await whileStill(page, () => page.getByLabel("Select 1-0", { exact: true }).check());
  await press(page, "Acknowledge selected");
  await press(page, "Confirm");
  await see(page, "Acknowledged 1 entry");
  await page.goBack();
  await see(page, "Nothing waits for an acknowledgement");
}

browse({}, [aPauseKeepsItsRowsAlsoThroughBack, aGapIsCountedAndLinked, aListGoesOnAfterARowIsUnticked, backAfterAConfirmationShowsAPage], program);
