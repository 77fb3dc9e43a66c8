"""Reminds customers of the carts that they have left, unless they come back or pay."""

import os
from typing import Any

from redis import Redis

URL = os.environ.get("WEIR_URL", "redis://localhost:6379")
# The type of a reply depends on these options, which redis-py's annotations can't express.
weir: Any = Redis.from_url(URL, protocol=2, decode_responses=True)

REMINDERS = "example:reminders"


def touch_cart(customer: str, remind_in_ms: int) -> None:
    """Each customer has one reminder, under their name. A new one replaces it."""
    naming = ["NAME", customer, "REPLACE"]
    weir.execute_command("XSCHEDULE", REMINDERS, "IN", remind_in_ms, *naming, "customer", customer)


def pay(customer: str) -> None:
    weir.execute_command("XUNSCHEDULE", REMINDERS, customer)


weir.delete(REMINDERS)
weir.xgroup_create(REMINDERS, "remind", id="0", mkstream=True)

for customer in ["ada", "ben", "cy"]:
    touch_cart(customer, remind_in_ms=3_600_000)
pay("ben")
touch_cart("cy", remind_in_ms=500)
touch_cart("ada", remind_in_ms=1_000)

# A reminder that is due is an ordinary entry. Until then it waits on disk, through restarts and failovers.
for _ in range(2):
    for _key, reminders in weir.xreadgroup("remind", "worker-1", {REMINDERS: ">"}, count=1, block=0):
        for reminder_id, reminder in reminders:
            print("reminding", reminder["customer"])
            weir.xack(REMINDERS, "remind", reminder_id)
