// The example `answer_page.py`, on nodes with users and TLS.
// Arguments: the page's origin, the process id of the leader, which the page asks first, and a token for all answers.
const assert = require("node:assert/strict");
const { browse, press, see } = require("./browser.cjs");

/** @typedef {import("playwright-core").Page} Page */

const [origin, leaderPid, tokenForAll] = process.argv.slice(2);
const WORDS = Array.from({ length: 40 }, (_, at) => `word${at}.`);

/** More than a browser opens connections to one host. */
const STREAMS_COUNT = 10;

/** @type {(page: Page) => Promise<{ token: string, nodes: string[] }>} */
const accessOf = (page) => page.evaluate(async () => (await fetch("access")).json());

/** The URL of the page's answer, at a node that lives. */
let streamUrl = "";

/** @type {(page: Page) => Promise<void>} */
async function eachWordComesOnce(page) {
  await page.goto(origin);
  await page.getByLabel("Question").fill(WORDS.join(" "));
  await press(page, "Ask");
  await see(page, WORDS[2]);
  await page.reload();
  await see(page, WORDS[5]);
  process.kill(Number(leaderPid), "SIGKILL");
  await see(page, "Done.");
  assert.equal((await page.locator("#answer").innerText()).trim(), WORDS.join(" "));
  streamUrl = `${(await accessOf(page)).nodes[1]}/v1/streams/${new URL(page.url()).searchParams.get("stream")}`;
}

/** @type {(page: Page) => Promise<void>} */
async function aPlainEventSourceStopsAtTheEnd(page) {
  const follow = (url) =>
    new Promise((resolve) => {
      const got = [];
      const events = new EventSource(url);
      events.onmessage = (event) => got.push(JSON.parse(event.data).fields.word);
      events.addEventListener("end", () => got.push("end"));
      events.onerror = () => events.readyState === EventSource.CLOSED && resolve(got);
    });
  for (const option of ["until=done", "end_at_last=true"]) {
    assert.deepEqual(await page.evaluate(follow, `${streamUrl}/events?after=0&having=word&${option}&token=${tokenForAll}`), [...WORDS, "end"]);
  }
}

/** @type {(page: Page) => Promise<void>} */
async function aPageFollowsManyStreams(page) {
  const urls = Array.from({ length: STREAMS_COUNT }, (_, at) => `${streamUrl}${at}/events?caught_up=true&token=${tokenForAll}`);
  const followAll = (all) => Promise.all(all.map((url) => new Promise((resolve) => new EventSource(url).addEventListener("caught_up", () => resolve()))));
  await page.evaluate(followAll, urls);
}

/** @type {(page: Page) => Promise<void>} */
async function anotherVisitorCannotRead(page) {
  await page.context().clearCookies();
  await page.goto(origin);
  const statusOf = async (url) => (await fetch(url)).status;
  for (const route of ["events", "entries"]) {
    let status = 401;
    // On a slow machine, a token may expire before it is used.
    while (status === 401) status = await page.evaluate(statusOf, `${streamUrl}/${route}?token=${(await accessOf(page)).token}`);
    assert.equal(status, 403);
  }
}

browse({ ignoreHTTPSErrors: true }, [eachWordComesOnce, aPlainEventSourceStopsAtTheEnd, aPageFollowsManyStreams, anotherVisitorCannotRead]);
