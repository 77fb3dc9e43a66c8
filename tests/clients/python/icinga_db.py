"""Icinga 2 and Icinga DB: objects, states, history and overdue checks reach PostgreSQL.

Called as `PORT NAME SECONDS [--pause]`. With `--pause` it prints `producing` after its
first round, and goes on when its input ends. Icinga's keys have fixed names, so a server
takes one run at a time. Needs Debian's icinga2-bin, icingadb and postgresql.
"""

import grp
import hashlib
import json
import os
import pwd
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

SERVICES = 20
PATIENCE_SECONDS = 60
SCHEMA = Path("/usr/share/icingadb/schema/pgsql/schema.sql")
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
# PostgreSQL refuses to run as root.
USER = pwd.getpwuid(os.getuid()) if os.getuid() else pwd.getpwnam("nobody")
AS_USER = {} if os.getuid() else {"user": USER.pw_uid, "group": USER.pw_gid, "extra_groups": []}

port, name, seconds, *options = sys.argv[1:]
daemons: dict[str, subprocess.Popen[bytes]] = {}


def start(program: Path, *arguments: str, ends_by: int = signal.SIGKILL) -> None:
    path = home / f"{program.name}.log"
    with path.open("w") as log:
        daemon = subprocess.Popen(
            [program, *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=home, process_group=0, **AS_USER
        )
    daemons[program.name] = daemon

    @cleanup.push
    def end(failure: object, *_: object) -> None:
        with suppress(ProcessLookupError):
            os.killpg(daemon.pid, ends_by)
        daemon.wait()
        if failure:
            print(f"{path.name}:\n{path.read_text()[-3000:]}", file=sys.stderr)


def until(what: str, look: Callable[[], object], wanted: object = True) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        found = look()
        for program, daemon in daemons.items():
            assert daemon.poll() is None, f"{what}: {program} has exited"
        if found == wanted:
            return
        assert time.monotonic() < deadline, f"{what}: {found}, not {wanted}"
        time.sleep(0.2)


def sql(text: str) -> str:
    psql = [POSTGRES / "psql", "-XAtq", "-vON_ERROR_STOP=1", "-h", home, "-U", "icinga", "postgres"]
    return subprocess.check_output(psql, input=text, text=True).strip()


def expect(count: int, rows: str) -> None:
    until(rows, lambda: int(sql(f"SELECT count(*) FROM {rows}")), count)


def start_postgres() -> None:
    initdb = [POSTGRES / "initdb", "--no-sync", "--no-locale", "-EUTF8", "-Atrust", "-Uicinga", "sql"]
    subprocess.check_output(initdb, cwd=home, **AS_USER)
    start(POSTGRES / "postgres", "-F", "-D", "sql", "-k", str(home), "-h", "", ends_by=signal.SIGQUIT)
    until("pg_isready", lambda: subprocess.call([POSTGRES / "pg_isready", "-q", "-h", home]), 0)
    sql(SCHEMA.read_text())


def start_icinga() -> None:
    """It has no checker, so each check that is due becomes overdue."""
    (home / "icinga2.conf").write_text(f"""
        object IcingaDB "db" {{ host = "127.0.0.1"; port = {port} }}
        object ExternalCommandListener "commands" {{ command_path = "{home}/commands" }}
        object CheckCommand "never" {{ command = ["true"] }}
        object Host "{name}" {{ check_command = "never" }}
        for (number in range({SERVICES})) {{
            object Service "s" + number {{
                host_name = "{name}"; check_command = "never"; max_check_attempts = 1; check_interval = 1h
            }}
        }}
    """)
    # Without this file, Icinga takes its environment's id from a certificate.
    (home / "icingadb.env").write_text(json.dumps(hashlib.sha1(name.encode()).hexdigest()))
    places = [f"-D{kind}Dir={home}" for kind in ("Config", "Data", "Log", "Cache", "Spool", "InitRun")]
    owner = [f"-DRunAsUser={USER.pw_name}", f"-DRunAsGroup={grp.getgrgid(USER.pw_gid).gr_name}"]
    start(Path("/usr/sbin/icinga2"), "daemon", "-c", "icinga2.conf", "-DNodeName=localhost", *places, *owner)
    until("Icinga's pipe for commands", (home / "commands").exists)


def start_icinga_db() -> None:
    settings = {
        "database": {"type": "pgsql", "host": str(home), "port": 5432, "database": "postgres", "user": "icinga"},
        "redis": {"host": "127.0.0.1", "port": int(port)},
    }
    (home / "icingadb.yml").write_text(json.dumps(settings))
    start(Path("/usr/sbin/icingadb"), "-c", "icingadb.yml")


def tell_services(command: str, arguments: str) -> None:
    lines = [f"[{int(time.time())}] {command};{name};s{number};{arguments}\n" for number in range(SERVICES)]
    with open(os.open(home / "commands", os.O_WRONLY | os.O_NONBLOCK), "w") as pipe:
        os.set_blocking(pipe.fileno(), True)
        pipe.writelines(lines)


def run_round(number: int) -> None:
    state = 1 + number % 2
    output = f"round {number}"
    tell_services("PROCESS_SERVICE_CHECK_RESULT", f"{state};{output}")
    expect(SERVICES, f"service_state WHERE hard_state = {state} AND output = '{output}'")
    expect(SERVICES, f"state_history WHERE hard_state = {state} AND output = '{output}'")
    # Only now: Icinga DB can lose the mark if it writes a state at the same time.
    tell_services("SCHEDULE_FORCED_SVC_CHECK", str(int(time.time()) - 7200))
    expect(SERVICES, "service_state WHERE is_overdue = 'y'")
    tell_services("SCHEDULE_FORCED_SVC_CHECK", str(int(time.time()) + 3600))
    expect(SERVICES, "service_state WHERE is_overdue = 'n'")
    tell_services("CHANGE_RETRY_SVC_CHECK_INTERVAL", str(2 + number))
    expect(SERVICES, f"service WHERE check_retry_interval = {60 * (2 + number)}")
    expect(1, f"icingadb_instance WHERE responsible = 'y' AND heartbeat > {int(time.time() * 1000)}")


signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
with ExitStack() as cleanup:
    home = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
    os.chown(home, USER.pw_uid, USER.pw_gid)
    start_postgres()
    start_icinga()
    start_icinga_db()
    expect(SERVICES, f"service JOIN host ON host.id = host_id WHERE host.name = '{name}'")
    rounds = 0
    ends = time.monotonic() + float(seconds)
    while rounds < 2 or time.monotonic() < ends:
        if rounds == 1 and "--pause" in options:
            print("producing", flush=True)
            sys.stdin.readline()
        run_round(rounds)
        rounds += 1
print(f"Icinga DB: {SERVICES} services, {rounds} rounds, as expected")
