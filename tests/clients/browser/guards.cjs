// Hostile names, users with few rights, a foreign origin, changes with their questions, and a proxy's path.
// Arguments: the address of a console, and the password of `default`. The Rust test has made the data and the users.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const http = require("node:http");
const { browse, checkAccessibility, follow, navigate, press, see, whileStill } = require("./browser.cjs");

/** @typedef {import("playwright-core").Page} Page */

const [address, password] = process.argv.slice(2);

/** The name of a stream, and of the field of its entry. */
const HOSTILE = '"><script>alert(1)</script>';

/** The most entries that one request of a search examines, and that one append adds. */
const SEARCH_STEP_ENTRIES = 20_000;
const APPEND_ENTRIES_MAX = 1000;

const PREFIX = "/tools/weir";
const DELETE_ORDERS = "change?action=delete&key=orders&confirmed=1";

/**
 * Serves the console below the prefix, and elsewhere a page of another site that posts to it.
 * @type {import("node:http").RequestListener}
 */
function proxy(request, response) {
  const { url = "", method, headers } = request;
  if (!url.startsWith(`${PREFIX}/`)) {
    response.setHeader("content-type", "text/html");
    response.end(`<form method="post" action="http://${address}/${DELETE_ORDERS}"><button>Win</button></form>`);
    return;
  }
  const forwarded = http.request(`http://${address}${url.slice(PREFIX.length)}`, { method, headers });
  forwarded.on("response", (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)));
  forwarded.on("error", (error) => response.destroy(error));
  request.pipe(forwarded);
}

const server = http.createServer(proxy).listen(0, "127.0.0.1").unref();

/** @returns {number} */
function proxyPort() {
  return /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}

/**
 * @param {string} view
 * @returns {string} its URL behind the proxy
 */
function proxied(view) {
  return `http://127.0.0.1:${proxyPort()}${PREFIX}/${view}`;
}

/**
 * @param {Page} page
 * @param {string} url
 * @param {string} user
 * @param {string} secret
 */
async function logIn(page, url, user, secret) {
  await page.context().clearCookies();
  await page.goto(url);
  await page.getByLabel("User", { exact: true }).fill(user);
  await page.getByLabel("Password").fill(secret);
  await press(page, "Log in");
}

/**
 * Opens a folded form, fills in its inputs by their labels, and sends it.
 * @param {Page} page
 * @param {string} title
 * @param {Record<string, string>} inputs
 */
async function submit(page, title, inputs) {
  await whileStill(page, () => page.locator("summary", { hasText: title }).click());
  const form = page.locator("details[open] form");
  for (const [label, text] of Object.entries(inputs)) {
    await form.getByLabel(label).fill(text);
  }
  await navigate(form.getByRole("button"));
}

/** @param {Page} page */
async function onlyTheRightPasswordLogsIn(page) {
  await logIn(page, proxied("streams"), "default", "wrong");
  await see(page, "Wrong user or password");
  await checkAccessibility(page);
  await logIn(page, proxied("streams"), "default", password);
}

/** @param {Page} page */
async function namesStayText(page) {
  await follow(page, HOSTILE);
  assert.equal(await page.locator("h1").innerText(), HOSTILE);
  await see(page, `XGROUP CREATE '${HOSTILE}' workers 0`);
  await navigate(page.locator("#entries td.id a"));
  assert.equal(await page.locator("#fields dt").first().innerText(), HOSTILE);
  await see(page, '"n": 18446744073709551617');
  assert.equal(await page.locator("script").count(), 1);
}

/** @param {Page} page */
async function escapeClosesAForm(page) {
  await page.goto(proxied("stream?key=orders"));
  await page.locator("summary", { hasText: "Trim" }).press("Enter");
  await page.getByLabel("Keep this many").press("Escape");
  await page.locator("details:not([open]) > summary:focus").waitFor();
}

/** @param {Page} page */
async function aStreamIsMadeAndFilled(page) {
  await page.goto(proxied("streams"));
  await submit(page, "New stream", { Name: "made" });
  await submit(page, "Append", { Fields: '[{"n": 1}, {"n": 2}, {"n": 3}]' });
  await see(page, "Appended 3 entries");
  await page.locator("#figures div", { hasText: /Oldest entry.*(just now|ago)/ }).waitFor();
  await submit(page, "Retention", { Age: "7" });
  await see(page, "a time with its unit");
  assert.equal(await page.getByLabel("Age", { exact: true }).inputValue(), "7");
}

/** @param {Page} page */
async function itIsTrimmedExportedAndDeleted(page) {
  await page.goto(proxied("stream?key=made"));
  await submit(page, "Trim", { "Keep this many": "2" });
  await press(page, "Confirm");
  await see(page, "Removed 1 entry");

  const link = page.getByRole("link", { name: "Export" });
  const [download] = await Promise.all([page.waitForEvent("download"), link.click()]);
  const lines = readFileSync(await download.path(), "utf8");
  assert.match(lines, /^{"id":"[\d-]+","fields":{"n":"2"}}\n.*"3"}}\n$/);

  await press(page, "Delete");
  await press(page, "Confirm");
  await see(page, "Deleted.");
}

/** @param {Page} page */
async function aSearchGoesOnByItself(page) {
  const headers = { authorization: `Basic ${btoa(`default:${password}`)}` };
  const hay = Array(APPEND_ENTRIES_MAX).fill({ is: "hay" });
  // A search begins at the newest entry, so its first step cannot reach the needle.
  for (const data of [{ is: "needle" }, ...Array(SEARCH_STEP_ENTRIES / hay.length + 1).fill(hay)]) {
    const response = await page.request.post(proxied("v1/streams/haystack/entries"), { headers, data });
    assert.ok(response.ok(), await response.text());
  }
  await page.goto(proxied("stream?key=haystack"));
  await page.getByLabel("Search in fields").fill("needle");
  await page.keyboard.press("Enter");
  await see(page, "1 match in");
  assert.ok(new URL(page.url()).searchParams.has("examined"), "the search took only one step");
}

/** @param {Page} page */
async function aGroupIsSteered(page) {
  await page.goto(proxied("group?key=orders&group=billing"));
  await see(page, "ann got it");
  await whileStill(page, () => page.getByLabel("Select 1-0", { exact: true }).check());
  await press(page, "Requeue selected");
  await see(page, "It is back in the queue; the next consumer that reads gets it.");
  await submit(page, "Edit the policy", { "Retry delays": "1s, 1m" });
  await checkAccessibility(page);
  await press(page, "Confirm");
  await see(page, "back-off 1s, 1m");
}

/** @param {Page} page */
async function allDeadLettersAreRedriven(page) {
  await page.goto(proxied("dead-letters?key={orders}:dead"));
  await checkAccessibility(page);
  // The text counts although it was never sent as a search.
  await page.getByLabel("Search in fields").fill("weir-id=600-0");
  await press(page, "Delete all matches");
  await see(page, "1 dead letter");
  await page.goto(proxied("dead-letters?key={orders}:dead"));
  await press(page, "Redrive all matches");
  await press(page, "Confirm");
  await see(page, "Redrove 599 entries.");
}

/** @param {Page} page */
async function usersAreListed(page) {
  await follow(page, "Users");
  await see(page.getByRole("table"), "+@read");
  await checkAccessibility(page);
}

/** @param {Page} page */
async function otherSitesChangeNothing(page) {
  await logIn(page, `http://${address}/stream?key=orders`, "default", password);
  for (const host of ["127.0.0.1", "other.test"]) {
    await page.goto(`http://${host}:${proxyPort()}/`);
    await press(page, "Win");
    await see(page, "a page of another site");
  }
}

/** @param {Page} page */
async function aViewerChangesNothing(page) {
  await logIn(page, proxied("stream?key=orders"), "viewer", "v");
  await see(page, "secret-payload");
  assert.deepEqual(await page.locator("main summary, main form[method=post]").allInnerTexts(), []);
  const forged = await page.request.post(proxied(DELETE_ORDERS));
  assert.equal(forged.status(), 403);
}

/** @param {Page} page */
async function aUserForFiguresSeesNoPayload(page) {
  await logIn(page, proxied("stream?key=orders"), "figures", "f");
  await see(page, "billing");
  const views = ["stream?key=orders", "stream?key=orders&order=oldest", "entry?key=orders&id=1-0", "export?key=orders"];
  for (const view of views) {
    const response = await page.request.get(proxied(view));
    const text = await response.text();
    assert.match(text, /has no permissions/, view);
    assert.doesNotMatch(text, /secret-payload/, view);
  }
  await press(page, "Log out");
  await page.getByLabel("Password").waitFor();
}

browse({}, [
  onlyTheRightPasswordLogsIn,
  namesStayText,
  escapeClosesAForm,
  aStreamIsMadeAndFilled,
  itIsTrimmedExportedAndDeleted,
  aSearchGoesOnByItself,
  aGroupIsSteered,
  allDeadLettersAreRedriven,
  usersAreListed,
  otherSitesChangeNothing,
  aViewerChangesNothing,
  aUserForFiguresSeesNoPayload,
]);
