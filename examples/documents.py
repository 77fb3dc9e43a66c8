"""A service that renders documents. Paying customers go first. A customer sees the progress of a document, and can cancel it. A document
that a killed worker has begun goes on at the page that it had reached.

    python3 examples/documents.py 8080 &                            # then open http://localhost:8080
    curl -X POST 'localhost:8080/?name=report&pages=3&plan=paid'    # returns an id
    curl localhost:8080/ID/events
    curl -X DELETE localhost:8080/ID
"""

import json
import sys
import threading
from contextlib import suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import chain
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import weir

SECONDS_PER_PAGE = 0.05


@dataclass
class Document:
    name: str
    pages: int
    priority: int


documents = weir.Client().stream("example:documents", Document)
group = documents.group("render").declare(priority_by="priority", keep_outcomes=3600, keep_finished=3600, max_deliver=3, ack_wait=5)


def render(job: weir.TypedJob[Document]) -> str:
    if job.data.pages < 1:
        raise weir.Reject("the document is empty")
    first_page = job.saved["page"] if job.saved else 0
    print(f"rendering {job.data.name} from page {first_page + 1}", flush=True)
    for page in range(first_page, job.data.pages):
        job.lost.wait(SECONDS_PER_PAGE)  # stands for the work on one page
        job.save({"page": page + 1, "of": job.data.pages})  # also ends the handler of a job that was cancelled
    return f"{job.data.name}.pdf"


def submit(query: dict[str, str]) -> str:
    return documents.append(Document(query["name"], int(query["pages"]), priority=5 if query.get("plan") == "paid" else 3))


def shown(state: weir.JobState) -> dict[str, object]:
    return {"state": state.name, "progress": state.saved, "file": state.result if state.name == "done" else None, "reason": state.reason}


class Api(BaseHTTPRequestHandler):
    def answer(self) -> None:
        url = urlsplit(self.path)
        job_id, _, part = url.path.removeprefix("/").partition("/")
        try:
            if self.command == "POST":
                self.send_json(200, {"id": submit(dict(parse_qsl(url.query)))})
            elif self.command == "DELETE":
                self.send_json(200, {"was": group.cancel(job_id, reason="the customer has withdrawn it").name})
            elif part == "events":
                self.relay(job_id)
            elif job_id:
                self.send_json(200, shown(group.state(job_id)))
            else:
                self.send(200, "text/html; charset=utf-8", Path(__file__).with_suffix(".html").read_bytes())
        except (KeyError, ValueError, weir.Error) as error:
            status = 404 if isinstance(error, weir.NoOutcome) else 503 if isinstance(error, weir.Error) else 400
            self.send_json(status, {"error": repr(error)})

    def relay(self, job_id: str) -> None:
        """Sends each change of a job as a server-sent event, until the job has ended or the browser has left."""
        states = group.watch(job_id)
        first = next(states)
        self.send(200, "text/event-stream", b"")
        with suppress(ConnectionError, weir.Error):  # the browser then connects again
            for state in chain([first], states):
                self.wfile.write(f"data: {json.dumps(shown(state))}\n\n".encode())

    def send_json(self, status: int, body: object) -> None:
        self.send(status, "application/json", json.dumps(body).encode())

    def send(self, status: int, kind: str, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_DELETE = answer


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Api)
threading.Thread(target=server.serve_forever, daemon=True).start()
group.worker(render, concurrency=2).run()
