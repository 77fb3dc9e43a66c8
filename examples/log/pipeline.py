"""Appends exactly one receipt for each event of `accounts.py`, in order. Run several copies, and kill them at any time."""

import weir

INPUT = "example:bank"
OUTPUT = "example:receipts"
client = weir.Client()


def numbers_of(entry_id: str) -> list[int]:
    return [int(part) for part in entry_id.split("-")]


conflict_id = "0-0"
while True:
    # Whatever has gone wrong, the output says where to go on.
    try:
        last = client.last(OUTPUT)
        last_id = last.id if last else "0-0"
        if numbers_of(last_id) < numbers_of(conflict_id):
            raise SystemExit("receipts were removed, so it is unknown where to go on")
        for event in client.follow(INPUT, after=last["source"] if last else "0", raise_if_trimmed=True, raise_if_lost=True):
            receipt = {"source": event.id, "text": f"{event['amount']} for {event['account']}"}
            last_id = client.append(OUTPUT, receipt, last_id=last_id)
            print("receipt for", event.id)
    except weir.Conflict as conflict:
        conflict_id = conflict.last_id
    except (weir.UnknownOutcome, weir.Unavailable):
        continue
