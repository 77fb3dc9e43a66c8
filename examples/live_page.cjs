// A chat page. The browser appends and follows a stream through Weir's HTTP API. This server only serves the page and
// passes these two requests on, since browsers call no other origin. A real one would check its users here.

const http = require("node:http");

const stream = `${process.env.WEIR_HTTP ?? "http://127.0.0.1:6383"}/v1/streams/example:chat`;

// After a lost connection, EventSource sends the last id that it has seen, and so misses no line.
const PAGE = `<!doctype html><meta charset="utf-8"><title>Chat</title>
<ul id="lines"></ul>
<form id="form"><input id="text" aria-label="Your line" required autofocus> <button>Send</button></form>
<script>
  new EventSource("events").onmessage = (event) => {
    lines.appendChild(document.createElement("li")).textContent = JSON.parse(event.data).fields.text;
  };
  form.onsubmit = async (event) => {
    event.preventDefault();
    const response = await fetch("entries", { method: "POST", body: JSON.stringify({ text: text.value }) });
    if (response.ok) form.reset();
  };
</script>`;

/**
 * @param {http.IncomingMessage} request
 * @param {http.ServerResponse} response
 * @param {string} path
 */
function passOn(request, response, path) {
  const headers = { accept: request.headers.accept ?? "*/*", "last-event-id": request.headers["last-event-id"] ?? "" };
  const call = http.request(stream + path, { method: request.method, headers }, (reply) => {
    response.writeHead(reply.statusCode ?? 502, { "content-type": reply.headers["content-type"] ?? "text/plain" });
    reply.on("error", () => response.destroy()).pipe(response);
  });
  // EventSource tries again after a broken connection, but not after a status such as 502.
  call.on("error", () => response.destroy());
  response.on("close", () => call.destroy());
  request.pipe(call);
}

const server = http.createServer((request, response) => {
  const route = `${request.method} ${request.url}`;
  if (route === "GET /events") passOn(request, response, "/events?after=0");
  else if (route === "POST /entries") passOn(request, response, "/entries");
  else response.writeHead(200, { "content-type": "text/html" }).end(PAGE);
});

const port = Number(process.env.PORT ?? 8080);
server.listen(port, "127.0.0.1", () => console.log(`open http://127.0.0.1:${port}/ in two windows`));
