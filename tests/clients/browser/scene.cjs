// A newcomer with `weir dev --sample`: sees entries flow, kills a node, finds a failed order and redrives it.
// Arguments: the console of node 1, and the pid of node 2.
const { browse, checkAccessibility, follow, navigate, press, reloadUntil, see } = require("./browser.cjs");

/** @typedef {import("playwright-core").Page} Page */

const [url, pid] = process.argv.slice(2);

/** The sample declines the card of this order. */
const FAILED_ORDER = 1067;

/** @param {Page} page */
async function seeEntriesFlow(page) {
  await page.goto(url);
  await see(page, "is well");
  for (const title of ["Appends", "Deliveries", "Acknowledgements"]) {
    const chart = page.locator(".chart", { hasText: title });
    await chart.locator("strong", { hasText: /^[1-9]/ }).waitFor();
  }
  await see(page.locator("#behind"), "billing");
  await checkAccessibility(page);
}

/** @param {Page} page */
async function killNode(page) {
  process.kill(Number(pid), "SIGKILL");
  await see(page.locator("#problems"), "Node 2:");
  await checkAccessibility(page);
  await follow(page, "Cluster");
  await see(page, "unreachable");
  await checkAccessibility(page);
}

/** @param {Page} page */
async function watchTheClusterGoOn(page) {
  await follow(page, "Streams");
  // The page is a failure for as long as the killed node's shard has no new leader.
  await reloadUntil(page.locator("#list"));
  await checkAccessibility(page);
  await follow(page, "orders");
  await follow(page, "Live tail");
  const newest = page.locator("#entries td.id").first();
  const before = await newest.innerText();
  await newest.filter({ hasNotText: before }).waitFor();
  await follow(page, "Pause");
}

/** @param {Page} page */
async function findTheOrder(page) {
  await page.getByLabel("Search in fields").fill(`order=${FAILED_ORDER}`);
  await page.keyboard.press("Enter");
  await see(page, "1 match in");
  await checkAccessibility(page);
  await navigate(page.locator("#entries td.id a"));
  await see(page.locator("#fields"), '"item": "notebook"');
  await reloadUntil(page.locator("#groups").getByText("Open the dead letter"));
}

/** @param {Page} page */
async function redriveIt(page) {
  const order = page.url();
  await follow(page, "Open the dead letter");
  const metadata = /billing gave up entry .* of orders after \d+ deliver.*card declined/s;
  await page.locator("#story", { hasText: metadata }).waitFor();
  await checkAccessibility(page);
  await press(page, "Redrive");
  await see(page, "billing of orders: 1");
  await checkAccessibility(page);
  await press(page, "Confirm");
  await see(page, "Redrove 1 entry.");
  await checkAccessibility(page);
  await page.goto(order);
  await reloadUntil(page.locator("#groups tr", { hasText: "billing" }).getByText("done"));
}

/** @param {Page} page */
async function openItsGroup(page) {
  await follow(page, "billing");
  await see(page, "ack wait 30s");
  await checkAccessibility(page);
}

/** @param {Page} page */
async function cancelAReview(page) {
  await follow(page, "Groups");
  await see(page.locator("#list"), "billing");
  await checkAccessibility(page);
  await follow(page, "Streams");
  await follow(page, "emails");
  await follow(page, "Show all");
  await checkAccessibility(page);
  // The first review may be due before the question is answered.
  await press(page.getByRole("row").last(), "Cancel");
  await press(page, "Confirm");
  await see(page, "Cancelled the scheduled entry.");
}

browse({}, [seeEntriesFlow, killNode, watchTheClusterGoOn, findTheOrder, redriveIt, openItsGroup, cancelAReview]);
