"""Appends exactly one receipt for each event of `accounts.py`, in order. Run several copies, and kill them at any time."""

from contextlib import suppress

import weir

INPUT = "example:bank"
OUTPUT = "example:receipts"
client = weir.Client()

while True:
    # Whatever has gone wrong, the output says where to go on.
    with suppress(weir.Conflict, weir.UnknownOutcome, weir.Unavailable):
        last = client.last(OUTPUT)
        last_id = last.id if last else "0"
        for event in client.follow(INPUT, after=last["source"] if last else "0", raise_if_trimmed=True):
            receipt = {"source": event.id, "text": f"{event['amount']} for {event['account']}"}
            last_id = client.append(OUTPUT, receipt, last_id=last_id)
            print("receipt for", event.id)
