"""Streams an answer to a browser, word by word. It survives a reload and a lost node, and only its visitor can read it.

The browser reads from Weir itself, so the nodes need this server's origin in `web.origins`: see docs/guides/browsers.md.
"""

import hashlib
import json
import os
import secrets
import threading
import time
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import weir

NODES = os.environ.get("WEIR_HTTP", "http://127.0.0.1:6383,http://127.0.0.1:6393,http://127.0.0.1:6403").split(",")
PORT = int(os.environ.get("PORT", "8080"))
TOKEN_SECONDS = int(os.environ.get("TOKEN_SECONDS", "60"))
client = weir.Client()

PAGE = """<!doctype html><meta charset="utf-8"><title>Answers</title>
<form id="form"><input id="question" aria-label="Question" required> <button>Ask</button></form><p id="answer"></p><p id="state"></p>
<script>
  async function show(stream, after, attempt) {
    const retry = () => setTimeout(show, 300, stream, after, attempt + 1);  // With a new token, at the next node.
    const access = await fetch("access").then((response) => response.json()).catch(() => null);
    if (!access) return retry();
    const node = access.nodes[attempt % access.nodes.length];
    const events = new EventSource(`${node}/v1/streams/${stream}/events?until=done&after=${after}&token=${access.token}`);
    const finish = (text) => { events.close(); state.textContent = text; };
    events.onmessage = (event) => {
      const { word, done } = JSON.parse(event.data).fields;
      after = event.lastEventId;
      if (done) finish("Done."); else answer.append(`${word} `);
    };
    events.addEventListener("position_lost", () => finish("This answer has expired."));
    events.onerror = () => { events.close(); retry(); };
  }
  form.onsubmit = async (event) => {
    event.preventDefault();
    location.search = await (await fetch("ask", { method: "POST", body: question.value })).text();
  };
  const asked = new URLSearchParams(location.search);
  if (asked.has("stream")) show(encodeURIComponent(asked.get("stream")), asked.get("after"), 0);
</script>"""


def write_answer(stream: str, question: str) -> None:
    """Stands for a language model: it repeats the question, slowly."""
    for word in question.split():
        time.sleep(0.2)
        client.append(stream, {"word": word})
    client.append(stream, {"done": "yes"})


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/access":
            token = client.issue_token(prefix=self.prefix(), read=True, subject=self.prefix(), ttl=TOKEN_SECONDS)
            self.reply(json.dumps({"token": token, "nodes": NODES}), "application/json")
        else:
            self.reply(PAGE, "text/html")

    def do_POST(self) -> None:
        question = self.rfile.read(min(int(self.headers["Content-Length"]), 1000)).decode(errors="replace")
        stream = self.prefix() + secrets.token_hex(8)
        # The page reads after this entry, so it learns if the stream has expired.
        first_id = client.append(stream, {"question": question})
        client.expire(stream, 3600)
        threading.Thread(target=write_answer, args=[stream, question]).start()
        self.reply(f"stream={stream}&after={first_id}", "text/plain")

    def session(self) -> str:
        """A real application would check its login here."""
        cookie = SimpleCookie(self.headers.get("Cookie", "")).get("session")
        return cookie.value if cookie else secrets.token_hex(16)

    def prefix(self) -> str:
        """The beginning of the names of this visitor's streams."""
        return f"example:answer:{hashlib.sha256(self.session().encode()).hexdigest()[:32]}:"

    def reply(self, text: str, content_type: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.send_header("Set-Cookie", f"session={self.session()}; HttpOnly; SameSite=Strict")
        self.end_headers()
        self.wfile.write(text.encode())


server = ThreadingHTTPServer(("127.0.0.1", PORT), Handler)
print(f"open http://127.0.0.1:{PORT}/", flush=True)
server.serve_forever()
