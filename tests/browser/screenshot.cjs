// Saves the overview once its charts are full. Arguments: the console of `weir dev --sample`, and a file.
const { browse } = require("./browser.cjs");

const [url, path] = process.argv.slice(2);

browse({ viewport: { width: 1180, height: 620 }, deviceScaleFactor: 1.5 }, async (page) => {
  await page.goto(url);
  // The oldest point is at the left edge.
  await page.waitForSelector(".chart polyline[points^='0.'], .chart polyline[points^='1.'], .chart polyline[points^='2.']", { timeout: 180000 });
  await page.screenshot({ path });
});
