"""Prefect's server with messaging, ordering, leases and Docket in Redis, and the rest in SQLite.

Called as `PORT NAME SECONDS [--pause]`. With `--pause` it prints `producing` while a lease
is held and an event waits for its cause, and goes on when its input ends. Prefect's
streams have fixed names, so a server takes one run at a time.
"""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from importlib.metadata import version
from pathlib import Path
from uuid import uuid4

import httpx

PATIENCE_SECONDS = 120
LIMITS = "/v2/concurrency_limits"

port, name, seconds, *options = sys.argv[1:]
SETTINGS = {
    "PREFECT_MESSAGING_BROKER": "prefect_redis.messaging",
    "PREFECT_MESSAGING_CACHE": "prefect_redis.messaging",
    "PREFECT_SERVER_EVENTS_CAUSAL_ORDERING": "prefect_redis.ordering",
    "PREFECT_SERVER_CONCURRENCY_LEASE_STORAGE": "prefect_redis.lease_storage",
    "PREFECT_REDIS_MESSAGING_URL": f"redis://127.0.0.1:{port}/0",
    "PREFECT_SERVER_DOCKET_URL": f"redis://127.0.0.1:{port}/0",
    "PREFECT_SERVER_DOCKET_NAME": name,
    "PREFECT_SERVER_SERVICES_SCHEDULER_LOOP_SECONDS": "2",
    "PREFECT_SERVER_SERVICES_EVENT_PERSISTER_FLUSH_INTERVAL": "0.5",
    "PREFECT_SERVER_LOG_RETRYABLE_ERRORS": "true",
    "PREFECT_SERVER_ANALYTICS_ENABLED": "false",
    "PREFECT_CLOUD_ENABLE_ORCHESTRATION_TELEMETRY": "false",
    "DO_NOT_TRACK": "1",
}


@contextmanager
def running_server(http_port: int) -> Iterator[subprocess.Popen[bytes]]:
    command = [sys.executable, "-m", "prefect", "server", "start", "--no-ui", "--host=127.0.0.1", f"--port={http_port}"]
    with tempfile.TemporaryDirectory() as home, Path(home, "server.log").open("w") as log:
        env = SETTINGS | {"PREFECT_HOME": home, "PATH": os.environ["PATH"]}
        with subprocess.Popen(command, env=env, cwd=home, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process:
            try:
                yield process
            except Exception:
                print(Path(log.name).read_text()[-6000:], file=sys.stderr)
                raise
            finally:
                process.kill()


def until(what: str, look: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not look():
        assert server.poll() is None, f"{what}: the server has exited"
        assert time.monotonic() < deadline, f"{what}: not in time"
        time.sleep(0.2)


def is_healthy() -> bool:
    try:
        return api.get("/health").is_success
    except httpx.TransportError:
        return False


def send(path: str, body: object) -> httpx.Response:
    """Prefect answers 503 while SQLite is locked. Its own client tries again, too."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while (response := api.post(path, json=body)).status_code == httpx.codes.SERVICE_UNAVAILABLE:
        assert time.monotonic() < deadline, f"{path}: still unavailable"
        time.sleep(0.2)
    return response


def post(path: str, **body: object) -> httpx.Response:
    return send(path, body).raise_for_status()


def emit(event: str, resource: str, **fields: str) -> None:
    body = {"event": event, "resource": {"prefect.resource.id": resource}} | fields
    send("/events", [body]).raise_for_status()


def stored(resource: str) -> list[str]:
    page = post("/events/filter", filter={"resource": {"id": [resource]}}).json()
    return sorted(event["event"] for event in page["events"])


def schedule(label: str) -> None:
    flow = post("/flows/", name=label).json()["id"]
    post("/deployments/", name=label, flow_id=flow, schedules=[{"schedule": {"interval": 3600}}])
    until("scheduled runs", lambda: post("/flow_runs/count", flows={"id": {"any_": [flow]}}).json() >= 3)


def acquire() -> httpx.Response:
    return send(f"{LIMITS}/increment-with-lease", {"names": [name], "slots": 1})


def run_round(label: str, pauses: bool) -> None:
    # The effect is sent first, so this fires only if the server restores the order.
    trigger = {"type": "event", "posture": "Reactive", "after": ["cause"], "expect": ["effect"], "within": 600}
    trigger["match"] = {"prefect.resource.id": label}
    automation = post("/automations/", name=label, trigger=trigger, actions=[{"type": "do-nothing"}]).json()["id"]
    cause = {"id": str(uuid4()), "occurred": datetime.now(UTC).isoformat()}
    emit("effect", label, id=str(uuid4()), occurred=datetime.now(UTC).isoformat(), follows=cause["id"])
    until("the effect", lambda: stored(label) == ["effect"])
    lease = acquire().raise_for_status().json()["lease_id"]
    if pauses:
        print("producing", flush=True)
        sys.stdin.readline()

    assert acquire().status_code == httpx.codes.LOCKED, "the only slot was given twice"
    renewal = f"{LIMITS}/leases/{lease}/renew"
    post(renewal, lease_duration=600)
    post(f"{LIMITS}/decrement-with-lease", lease_id=lease)
    assert api.get(f"{LIMITS}/{name}").json()["active_slots"] == 0, "the slot is still taken"
    assert send(renewal, {}).status_code == httpx.codes.GONE, "a released lease was renewed"

    schedule(label)
    emit("cause", label, **cause)
    until("both events", lambda: stored(label) == ["cause", "effect"])
    until("the action", lambda: "prefect.automation.action.executed" in stored(f"prefect.automation.{automation}"))


signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
with socket.create_server(("127.0.0.1", 0)) as probe:
    free_port = probe.getsockname()[1]
api = httpx.Client(
    base_url=f"http://127.0.0.1:{free_port}/api", headers={"Connection": "close"}, timeout=PATIENCE_SECONDS, trust_env=False
)
with api, running_server(free_port) as server:
    until("health", is_healthy)
    post(f"{LIMITS}/", name=name, limit=1)
    rounds = 0
    ends = time.monotonic() + float(seconds)
    while rounds < 3 or time.monotonic() < ends:
        run_round(f"{name}-{rounds}", pauses=rounds == 1 and "--pause" in options)
        rounds += 1
print(f"prefect {version('prefect')}: {rounds} rounds, as expected")
