"""A stream for each account, and one read model over all of them, in many_accounts.db.

`many_accounts.py project` keeps the read model. `trade 5000` opens so many accounts, and moves money between them. `check` compares
the read model with a replay of each account.
"""

import asyncio
import random
import sqlite3
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable

import weir

# The part in braces puts all these streams into one slot.
FEED = "example:{ledger}:feed"
ACCOUNT = "example:{ledger}:account:"
ADD = "INSERT INTO balances VALUES (?, ?) ON CONFLICT (account) DO UPDATE SET balance = balance + excluded.balance"
client = weir.aio.Client()
database = sqlite3.connect("many_accounts.db")


async def replay(account: str) -> tuple[int, list[str]]:
    """The balance, and the ids of the account's events after "0"."""
    events = [event async for event in client.read(ACCOUNT + account)]
    return sum(event.json("amount") for event in events), ["0", *[event.id for event in events]]


async def open_account(account: str) -> None:
    if (await replay(account))[1] == ["0"]:
        event = {"account": account, "amount": 100}
        await client.append_multi([weir.StreamAppend(ACCOUNT + account, [event], last_id="0"), weir.StreamAppend(FEED, [event])])


async def transfer(payer: str, payee: str, amount: int) -> None:
    debit = {"account": payer, "amount": -amount}
    credit = {"account": payee, "amount": amount}
    conflict_id = "0"
    while True:
        balance, ids = await replay(payer)
        if conflict_id not in ids:
            raise SystemExit(f"events of {payer} were removed, so its balance is unknown")
        if balance < amount or payer == payee:
            return
        paid = weir.StreamAppend(ACCOUNT + payer, [debit], last_id=ids[-1])
        try:
            await client.append_multi([paid, weir.StreamAppend(ACCOUNT + payee, [credit]), weir.StreamAppend(FEED, [debit, credit])])
            return
        except weir.Conflict as conflict:
            conflict_id = conflict.last_id  # Another writer was first. Decide again.


async def for_each(accounts: Iterable[str], act: Callable[[str], Awaitable[None]]) -> None:
    """Acts on 32 accounts at a time."""
    left = iter(accounts)

    async def work() -> None:
        for account in left:
            await act(account)

    await asyncio.gather(*[work() for _ in range(32)])


async def trade(count: str) -> None:
    accounts = [str(number) for number in range(int(count))]
    await for_each(accounts, open_account)
    await for_each(accounts, lambda payer: transfer(payer, random.choice(accounts), random.randint(1, 150)))


async def project() -> None:
    def commit(position: str) -> None:  # One transaction has a page of events and its position.
        database.execute("UPDATE position SET id = ?", (position,))
        database.commit()

    database.execute("CREATE TABLE IF NOT EXISTS balances (account TEXT PRIMARY KEY, balance INTEGER)")
    database.execute("CREATE TABLE IF NOT EXISTS position AS SELECT '0' AS id")
    [(position,)] = database.execute("SELECT id FROM position")
    async for event in client.follow(FEED, after=position, on_progress=commit, raise_if_trimmed=True, raise_if_lost=True):
        database.execute(ADD, (event["account"], event.json("amount")))


async def check() -> None:
    balances = dict(database.execute("SELECT account, balance FROM balances"))
    accounts = [stream.name.removeprefix(ACCOUNT) async for stream in client.streams(ACCOUNT)]

    async def compare(account: str) -> None:
        if (await replay(account))[0] != balances.get(account):
            raise SystemExit(f"the read model differs for {account}")

    await for_each(accounts, compare)
    print(f"{len(accounts)} accounts are equal, and have {sum(balances.values())} together")


COMMANDS: dict[str, Callable[..., Coroutine[None, None, None]]] = {"trade": trade, "project": project, "check": check}
asyncio.run(COMMANDS[sys.argv[1]](*sys.argv[2:]))
