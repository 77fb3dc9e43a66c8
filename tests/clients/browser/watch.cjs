// Opens a page, says so, and waits until a text appears in it without a reload. Arguments: the URL and the text.
const { browse, see } = require("./browser.cjs");

const [url, text] = process.argv.slice(2);

/** @type {(page: import("playwright-core").Page) => Promise<void>} */
async function theTextAppears(page) {
  await page.goto(url);
  console.log("the page is open");
  await see(page, text);
}

browse({}, [theTextAppears]);
