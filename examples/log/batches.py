"""Copies the events of `accounts.py` to events.db, with up to 500 in each transaction."""

import sqlite3

import weir

database = sqlite3.connect("events.db", check_same_thread=False)  # The handler has a thread of its own.
database.execute("CREATE TABLE IF NOT EXISTS events (id TEXT PRIMARY KEY, account TEXT, amount INTEGER)")


def store(events: list[weir.Job]) -> None:
    rows = [(event.id, event["account"], event.json("amount")) for event in events]
    with database:  # An entry may come twice, so its id is the key.
        database.executemany("INSERT OR IGNORE INTO events VALUES (?, ?, ?)", rows)
    print("stored", len(rows))


group = weir.Client().group("example:bank", "sqlite").declare(ack_wait=5, max_deliver=10)
group.batch_worker(store, size=500, max_wait=0.2).run()
