// Hostile names, users with few rights, a foreign origin, changes with their questions, and a proxy's path.
// Arguments: the address of a console, and the password of `default`. The Rust test has made the data and the users.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const http = require("node:http");
const { browse, checkAccessibility } = require("./browser.cjs");

const [address, password] = process.argv.slice(2);
const HOSTILE = '"><script>alert(1)</script>';

/**
 * Serves the console below /tools/weir/, and a page of another site that posts to it.
 * @type {import("node:http").RequestListener}
 */
function proxy(request, response) {
  const path = request.url?.match(/^\/tools\/weir(\/.*)/)?.[1];
  if (!path) {
    const action = `http://${address}/change?action=delete&key=orders&confirmed=1`;
    response.setHeader("content-type", "text/html").end(`<form method="post" action="${action}"><button>Win</button></form>`);
    return;
  }
  const forwarded = http.request(`http://${address}${path}`, { method: request.method, headers: request.headers }, (reply) => {
    reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers));
  });
  request.pipe(forwarded);
}

const server = http.createServer(proxy).listen(0, "127.0.0.1").unref();

browse({}, async (page) => {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const base = `http://127.0.0.1:${port}/tools/weir/`;
  /** @type {(name: string) => Promise<void>} */
  const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();
  /** @type {(name: string) => Promise<void>} */
  const press = (name) => page.getByRole("button", { name, exact: true }).first().click();
  /** @type {(text: string) => Promise<void>} */
  const sees = (text) => page.getByText(text).first().waitFor();
  /** @type {(url: string, user: string, secret: string) => Promise<void>} */
  const logIn = async (url, user, secret) => {
    await page.context().clearCookies();
    await page.goto(url);
    await page.getByLabel("User").fill(user);
    await page.getByLabel("Password").fill(secret);
    await press("Log in");
  };
  /** @type {(title: string, inputs: Record<string, string>, button: string) => Promise<void>} */
  const submit = async (title, inputs, button) => {
    await page.locator("summary", { hasText: title }).click();
    for (const [label, text] of Object.entries(inputs)) {
      await page.locator("details[open]").getByLabel(label).fill(text);
    }
    await page.locator("details[open]").getByRole("button", { name: button }).click();
  };

  await logIn(`${base}streams`, "default", "wrong");
  await sees("Wrong user or password");
  await checkAccessibility(page);
  await logIn(`${base}streams`, "default", password);
  await follow(HOSTILE);
  assert.equal(await page.locator("h1").innerText(), HOSTILE);
  await page.locator("#entries td.id a").click();
  assert.equal(await page.locator("#fields dt").first().innerText(), HOSTILE);
  await sees('"n": 18446744073709551617');
  assert.equal(await page.locator("script").count(), 1);

  await page.goto(`${base}streams`);
  await submit("New stream", { Name: "made" }, "Create");
  await submit("Append", { Fields: '[{"n": 1}, {"n": 2}, {"n": 3}]' }, "Append");
  await sees("Appended 3 entries");
  await submit("Retention", { Age: "7" }, "Set");
  await sees("a time with its unit");
  await page.goto(`${base}stream?key=made`);
  await submit("Trim", { "Keep this many": "2" }, "Trim");
  await press("Confirm");
  await sees("Removed 1 entry");
  const [download] = await Promise.all([page.waitForEvent("download"), follow("Export")]);
  assert.match(readFileSync(await download.path(), "utf8"), /^{"id":"[\d-]+","fields":{"n":"2"}}\n.*"3"}}\n$/);
  await press("Delete");
  await press("Confirm");
  await sees("Deleted.");

  await page.goto(`${base}group?key=orders&group=billing`);
  await sees("ann got it");
  await page.getByLabel("Select 1-0", { exact: true }).check();
  await press("Requeue selected");
  await sees("It is back in the queue; the next consumer that reads gets it.");
  await submit("Edit the policy", { "Back-off": "1s, 1m" }, "Save");
  await sees("back-off 1s, 1m");
  await page.goto(`${base}dead-letters?key={orders}:dead`);
  await press("Redrive all matches");
  await press("Confirm");
  await sees("Redrove 599 entries.");
  await follow("Users");
  await sees("+@read");
  await checkAccessibility(page);

  await logIn(`http://${address}/stream?key=orders`, "default", password);
  for (const host of ["127.0.0.1", "other.test"]) {
    await page.goto(`http://${host}:${port}/`);
    await press("Win");
    await sees("a page of another site");
  }

  await logIn(`${base}stream?key=orders`, "viewer", "v");
  await sees("secret-payload");
  assert.deepEqual(await page.locator("main summary, main form[method=post]").allInnerTexts(), []);
  const forged = await page.request.post(`${base}change?action=delete&key=orders&confirmed=1`);
  assert.equal(forged.status(), 403);

  await logIn(`${base}stream?key=orders`, "figures", "f");
  await sees("billing");
  for (const view of ["stream?key=orders", "stream?key=orders&order=oldest", "entry?key=orders&id=1-0", "export?key=orders"]) {
    const text = await (await page.request.get(base + view)).text();
    assert.ok(text.includes("has no permissions") && !text.includes("secret-payload"), view);
  }
  await press("Log out");
  await page.getByLabel("Password").waitFor();
});
