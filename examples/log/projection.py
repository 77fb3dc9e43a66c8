"""Keeps the balances of `accounts.py` in balances.db. Kill it at any time: each event counts exactly once."""

import sqlite3

import weir

database = sqlite3.connect("balances.db")
database.execute("CREATE TABLE IF NOT EXISTS balances (account TEXT PRIMARY KEY, balance INTEGER)")
database.execute("CREATE TABLE IF NOT EXISTS position AS SELECT '0' AS id")
[(position,)] = database.execute("SELECT id FROM position")
ADD = "INSERT INTO balances VALUES (?, ?) ON CONFLICT (account) DO UPDATE SET balance = balance + excluded.balance"

for event in weir.Client().follow("example:bank", after=position, raise_if_trimmed=True, raise_if_lost=True):
    with database:  # One transaction for the change and the position.
        if not database.execute("UPDATE position SET id = ? WHERE id = ?", (event.id, position)).rowcount:
            raise SystemExit("another copy of this projection is running")
        database.execute(ADD, (event["account"], event.json("amount")))
    position = event.id
    print("projected", position)
