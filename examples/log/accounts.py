"""Event sourcing: `accounts.py ada 100 -30` deposits and withdraws. No account is overdrawn, however many writers compete."""

import sys

import weir

EVENTS = "example:bank"
INCOMPLETE = "events were removed, so the balance is unknown"
client = weir.Client()


def book(account: str, amount: int) -> bool:
    balance = 0
    last_id = "0"
    awaited_id = None  # After a conflict, the read must come to this id.
    while True:
        for event in client.read(EVENTS, after=last_id):
            if event["previous"] != last_id:
                raise SystemExit(INCOMPLETE)
            balance += event.json("amount") if event["account"] == account else 0
            last_id = event.id
            if last_id == awaited_id:
                awaited_id = None
        if awaited_id:
            raise SystemExit(INCOMPLETE)
        if balance + amount < 0:
            return False
        try:
            client.append(EVENTS, {"account": account, "amount": amount, "previous": last_id}, last_id=last_id)
        except weir.Conflict as conflict:
            awaited_id = conflict.last_id
            continue  # Another writer was first. Read its events, and decide again.
        return True


for argument in sys.argv[2:]:
    print("booked" if book(sys.argv[1], int(argument)) else "refused", argument)
