"""Sends the webhooks of several tenants. One floods the queue, and one has a broken endpoint."""

import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from typing import Any
from urllib.request import ProxyHandler, build_opener

from redis import Redis, ResponseError

URL = os.environ.get("WEIR_URL", "redis://localhost:6379")
# The type of a reply depends on these options, which redis-py's annotations can't express.
weir: Any = Redis.from_url(URL, protocol=2, decode_responses=True)

HOOKS = "example:hooks"
DEAD = "{example:hooks}:dead"
POLICY = f"""
    FAIRBY tenant PERKEY 4 RATE 200 1000 MAXBACKLOG 200
    ACKWAIT 30000 BACKOFF 50,100 MAXDELIVER 3 DEADLETTER {DEAD}
"""
received: list[str] = []


class Endpoints(BaseHTTPRequestHandler):
    """Stands in for the tenants' servers."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        received.append(self.path)
        self.send_response_only(503 if self.path == "/gone" else 204)
        self.end_headers()


endpoints = HTTPServer(("127.0.0.1", 0), Endpoints)
Thread(target=endpoints.serve_forever, daemon=True).start()
http = build_opener(ProxyHandler({}))


def enqueue(tenant: str) -> bool:
    """Returns False if the queue is full. A service would answer its caller with 429."""
    try:
        weir.xadd(HOOKS, {"tenant": tenant, "body": "{}"})
    except ResponseError as error:
        if not str(error).startswith("FULL"):
            raise
        return False
    return True


def work() -> None:
    """One round of a worker. It knows nothing of turns, of the rate or of retries."""
    for _key, hooks in weir.xreadgroup("send", "worker-1", {HOOKS: ">"}, count=10, block=100):
        for hook_id, hook in hooks:
            url = f"http://127.0.0.1:{endpoints.server_port}/{hook['tenant']}"
            try:
                http.open(url, hook["body"].encode(), timeout=2).close()
            except OSError as error:
                weir.execute_command("XNACK", HOOKS, "send", "FAIL", "IDS", 1, hook_id, "REASON", str(error))
            else:
                weir.xack(HOOKS, "send", hook_id)


weir.delete(HOOKS, DEAD)
weir.xgroup_create(HOOKS, "send", id="0", mkstream=True)
weir.execute_command("XGROUP", "SETPOLICY", HOOKS, "send", *POLICY.split())

for tenant in ["bulk"] * 190 + ["shop", "gone"]:
    enqueue(tenant)
while enqueue("bulk"):
    pass
print("bulk: refused at a backlog of", weir.xlen(HOOKS))

# Every instance of the service may send this at its start.
weir.execute_command("XSCHEDULE", HOOKS, "EVERY", 300, "NAME", "ping", "REPLACE", "tenant", "ping", "body", "{}")
while not (weir.xlen(DEAD) and "/ping" in received):
    work()
weir.execute_command("XUNSCHEDULE", HOOKS, "ping")

print("ping: sent by its schedule")
if "/shop" in received[:10]:
    print("shop: sent within the first ten")
for _id, letter in weir.xrange(DEAD):
    print(f"{letter['tenant']}: {letter['weir-reason']}")
