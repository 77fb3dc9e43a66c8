"""A job queue: the group retries what fails, and puts a hopeless job aside until it is redriven."""

import os
from typing import Any

from redis import Redis

URL = os.environ.get("WEIR_URL", "redis://localhost:6379")
# The type of a reply depends on these options, which redis-py's annotations can't express.
weir: Any = Redis.from_url(URL, protocol=2, decode_responses=True)

JOBS = "example:mails"
DEAD = "{example:mails}:dead"  # The braces put it into the shard of JOBS.

mailboxes = {"ada", "ben"}
greylisted = {"ben"}  # Their server refuses the first attempt.


def send(to: str) -> bool:
    if to in greylisted:
        greylisted.remove(to)
        return False
    return to in mailboxes


def work() -> None:
    """Works until the group has nothing left. A real worker would go on for ever."""
    while any(group["pending"] or group["lag"] for group in weir.xinfo_groups(JOBS)):
        for _, jobs in weir.xreadgroup("send", "worker-1", {JOBS: ">"}, count=10, block=500):
            for job_id, job in jobs:
                if send(job["to"]):
                    weir.xack(JOBS, "send", job_id)
                    print("sent to", job["to"])
                else:
                    # Without this, the job would come again after ACKWAIT.
                    weir.execute_command("XNACK", JOBS, "send", "FAIL", "IDS", 1, job_id)
                    print("failed for", job["to"])


weir.delete(JOBS, DEAD)
weir.xgroup_create(JOBS, "send", id="0", mkstream=True)
policy = ["ACKWAIT", 60_000, "BACKOFF", "100,300", "MAXDELIVER", 3, "DEADLETTER", DEAD]
weir.execute_command("XGROUP", "SETPOLICY", JOBS, "send", *policy)

for to in ["ada", "ben", "cy"]:
    weir.xadd(JOBS, {"to": to})
work()

for _, letter in weir.xrange(DEAD):
    print("dead letter for", letter["to"], "after", letter["weir-deliveries"], "deliveries")
mailboxes.add("cy")
weir.execute_command("XGROUP", "REDRIVE", DEAD, "RANGE", "-", "+")
work()
