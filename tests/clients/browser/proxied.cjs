// A page of another origin that follows the stream `jobs` through a proxy, and prints `saw N` for each entry.
// Arguments: the page's origin, the proxy's URL, and perhaps the function `follow` of the manual. Without that, it uses a plain
// `EventSource`.
const { createServer } = require("node:http");
const { browse } = require("./browser.cjs");

const PLAIN = `function follow(url, after, onEntry) {
  new EventSource(url + "&after=" + after).onmessage = (event) => onEntry(JSON.parse(event.data));
}`;

const [origin, proxy, script = PLAIN] = process.argv.slice(2);
const url = JSON.stringify(`${proxy}/v1/streams/jobs/events?having=n`);
const PAGE = `<!doctype html><script>${script}; follow(${url}, "0", (entry) => console.log("saw", entry.fields.n));</script>`;

/** @type {(page: import("playwright-core").Page) => Promise<void>} */
async function followForEver(page) {
  page.on("console", (message) => console.log(message.text()));
  await page.goto(origin);
  await new Promise(() => {});
}

createServer((_, response) => response.setHeader("Content-Type", "text/html").end(PAGE)).listen(Number(new URL(origin).port), "127.0.0.1");
browse({}, [followForEver]);
