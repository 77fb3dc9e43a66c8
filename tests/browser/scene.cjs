// A newcomer with `weir dev --sample`: sees entries flow, kills a node, finds a failed order and redrives it.
// Arguments: the console of node 1, and the pid of node 2.
const assert = require("node:assert/strict");
const { browse, checkAccessibility } = require("./browser.cjs");

const [url, pid] = process.argv.slice(2);

browse({}, async (page) => {
  /** @type {(name: string) => Promise<void>} */
  const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();
  /** @type {(name: string) => Promise<void>} */
  const press = (name) => page.getByRole("button", { name, exact: true }).first().click();
  /** @type {(title: string) => Promise<void>} */
  const flows = (title) => page.locator(".chart", { hasText: title }).locator("strong", { hasText: /^[1-9]/ }).waitFor();

  await page.goto(url);
  await page.getByText("All is well").waitFor();
  for (const title of ["Appends", "Deliveries", "Acknowledgements"]) {
    await flows(title);
  }
  await page.locator("#behind").getByText("billing").waitFor();
  await checkAccessibility(page);

  process.kill(Number(pid), "SIGKILL");
  await page.locator("#problems").getByText("Node 2:").first().waitFor();
  await follow("Cluster");
  await page.getByText("unreachable").waitFor();
  await checkAccessibility(page);
  await follow("Streams");
  await checkAccessibility(page);
  await follow("orders");
  await follow("Live tail");
  const newest = await page.locator("#entries td.id").first().innerText();
  await page.locator("#entries td.id").first().filter({ hasNotText: newest }).waitFor();
  await follow("Pause");

  await page.getByLabel("Search in fields").fill("order=1067");
  await page.keyboard.press("Enter");
  await page.getByText("1 match in").waitFor();
  await checkAccessibility(page);
  await page.locator("#entries td.id a").click();
  await page.locator("#fields").getByText('"item": "notebook"').waitFor();
  const order = page.url();
  await follow("Read its story");
  assert.match(await page.locator("#story").innerText(), /billing gave up entry .* of orders after 1 delivery.*card declined/s);
  await checkAccessibility(page);
  await press("Redrive");
  await page.getByText("Redrove 1 entry.").waitFor();
  await checkAccessibility(page);

  await page.goto(order);
  await follow("billing");
  await page.getByText("ack wait 30s").waitFor();
  await checkAccessibility(page);
  for (let loads = 0; !(await page.locator("#groups tr", { hasText: "billing" }).getByText("done").isVisible()); loads++) {
    assert.ok(loads < 500, "the redriven order is never handled");
    await page.goto(order);
  }
});
