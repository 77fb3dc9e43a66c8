"""A service that renders documents. Paying customers go first, and a customer can ask about a document, wait for it, or cancel it.

    python3 examples/documents.py 8080 &
    curl -X POST 'localhost:8080/?name=report&pages=3&plan=paid'    # returns an id
    curl 'localhost:8080/ID?wait=30'
    curl -X DELETE localhost:8080/ID
"""

import json
import sys
import threading
from contextlib import suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

import weir

SECONDS_PER_PAGE = 0.05


@dataclass
class Document:
    name: str
    pages: int
    priority: int


documents = weir.Client().stream("example:documents", Document)
group = documents.group("render").declare(priority_by="priority", keep_outcomes=3600, keep_finished=3600, max_deliver=3, ack_wait=10)


def render(job: weir.TypedJob[Document]) -> str | None:
    if job.data.pages < 1:
        raise weir.Reject("the document is empty")
    for _ in range(job.data.pages):
        if job.lost.wait(SECONDS_PER_PAGE):  # stands for the work on one page
            return None
    return f"{job.data.name}.pdf"


def submit(query: dict[str, str]) -> dict[str, object]:
    document = Document(query["name"], int(query["pages"]), priority=5 if query.get("plan") == "paid" else 3)
    return {"id": documents.append(document)}


def look_up(job_id: str, query: dict[str, str]) -> dict[str, object]:
    with suppress(TimeoutError, weir.NoOutcome):
        if "wait" in query:
            group.wait(job_id, timeout=float(query["wait"]))
    state = group.state(job_id)
    return {"state": state.name, "file": state.result if state.name == "done" else None, "reason": state.reason}


class Api(BaseHTTPRequestHandler):
    def answer(self) -> None:
        url = urlsplit(self.path)
        job_id = url.path.removeprefix("/")
        query = dict(parse_qsl(url.query))
        status = 200
        try:
            if self.command == "POST":
                body = submit(query)
            elif self.command == "DELETE":
                body = {"was": group.cancel(job_id, reason="the customer has withdrawn it").name}
            else:
                body = look_up(job_id, query)
        except (KeyError, ValueError, weir.Error) as error:
            status = 503 if isinstance(error, weir.Error) else 400
            body = {"error": repr(error)}
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    do_GET = do_POST = do_DELETE = answer


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Api)
threading.Thread(target=server.serve_forever, daemon=True).start()
group.worker(render, concurrency=2).run()
