"""The rows for the CLI. They run in their order, because later ones use what earlier ones leave."""

import json
import os
import re
import shlex
import subprocess
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from meter import Result, measure
from state import call

from support import PATIENCE, cli, rows

LEFT_OUT = {
    "cluster add": "it needs several nodes",
    "cluster promote": "it needs several nodes",
    "cluster remove": "it needs several nodes",
    "cluster transfer": "it needs several nodes",
    "cluster recover": "it needs a halted cluster",
    "cluster restore": "it creates another cluster; refill.py measures it",
    "archive run": "archive.py measures the archive",
    "archive status": "archive.py measures the archive",
    "archive verify": "archive.py measures the archive",
    "archive events": "archive.py measures the archive",
    "archive recover": "archive.py measures the archive",
    "drill": "it runs for a given time",
    "bench": "it runs for a given time",
    "completion": "it needs no cluster",
    "connection close": "it would close the gateway's connection, and reads no state",
    "push secret": "it needs the gateways' secret",
    "user key": "it needs the gateways' secret",
    "user proxy-login": "it needs the gateways' secret",
}

# A line is the arguments of `holdfast`, with the values of VALUES in braces. It begins with * if the command handles
# every object, with ! if it exits with 1, and with - if it only prepares the next row.
ROWS = """
queue create mail
queue ensure ready group_order=none
queue set ready lease=1m
queue set ready retention=30d
queue set ready max_messages=1000000
queue show ready
queue show dead
* queue list
queue list mail
* queue groups ready
queue groups ready rare
stats ready
* stats
queue pause ready
queue resume ready
send ready hello --key fresh --group fresh
send delayed hello --delay 1m
send mail --lines < lines.txt
receive ready --max 10
receive ready --tag rare
receive ready --tag absent
ack ready {receipt}
extend ready {receipt} 5m
release ready {receipt}
release ready {receipt} --delay 1h --pause-group
queue resume ready --group customer-0
fail ready {receipt} --reason timeout
reject ready {receipt} --reason invalid
park ready {receipt} --reason review
kick ready --count 1
reclaim leased {leased}
reclaim leased --consumer nobody
tx transaction.jsonl
worker mail --until-empty -- true
- send mail job
worker mail --until-empty -- holdfast job checkpoint row-5000
explain ready
explain ready --key order-{last}
explain dead --key order-{last}
explain ready --key absent
job status done --key order-7
job status leased {leased}
job wait done --key order-7
job list done
job list done --key order-7
job list done --state cancelled
job cancel ready --key order-500
job retry dead --key order-500
peek ready
peek leased --state leased
peek done --state acked
peek retrying --state retrying
peek ready --group rare
peek ready --tag rare
peek ready --task refund
peek delayed --state scheduled --group rare
* failed list dead
* failed list retrying --retrying
failed list dead --all
failed list dead --key order-{last}
failed list dead --tag rare
failed list dead --task refund
failed list dead --group rare
failed list ready
failed retry dead --key order-501
failed retry dead --tag rare --dry-run
failed retry dead --task refund
failed retry retrying --retrying --key order-501
failed park retrying --key order-502
failed park retrying --tag rare
failed retry retrying --task refund
failed delete dead --key order-502
failed delete dead --group customer-7
! failed delete dead --error absent
* failed retry dead --all --rate 1000000 --dry-run
schedule list delayed
schedule list timers --topic
schedule count delayed
schedule count delayed --bucket 1m
schedule get delayed --key order-500
schedule get timers --topic --key order-100
schedule reschedule delayed --key order-500 --delay 2h
schedule priority delayed --key order-500 --priority 1
schedule fire delayed --key order-500
schedule cancel delayed --key order-501
schedule cancel timers --topic --key order-100
recur set shop/0000 digest report --every 1d
recur run shop/0000 digest
recur list shop/0000 digest
* recur list shop/0000
recur remove shop/0000 digest
replay done {acked}
bundle open parts news --require-success
- send parts part --bundle news --tag news
bundle close parts news report
- reject parts {part}
bundle retry parts news
- reject parts {part}
bundle release parts news
bundle show parts large
* bundle list parts
bundle list parts --stuck
bundle cancel parts small-0
* bundle cancel parts large
* queue move ready target --dry-run
* redrive start graves --dry-run
queue move ready target --filter rare --wait 10m
- redrive start graves --rate 1
redrive status {redrive}
redrive list
redrive pause {redrive}
redrive resume {redrive}
redrive cancel {redrive}
queue purge delayed --group rare
queue purge ready --group customer-8
queue purge retrying --tag rare
queue purge ready --state parked
queue purge ready --dry-run
policy set mail lease=2m
* policy set 'shop/*' lease=2m --existing
policy list mail
* policy list
policy remove mail
* apply definitions.json --dry-run
* apply definitions.json
apply one.json
* export
export mail
topic create orders
topic subscribe orders mail
topic label orders owner=billing
topic set history --check-interval 1m
topic keep-history history --keep 2d
topic show history
* topic show wide
* topic list
topic subscribe wide mail
topic skip wide mail
topic unsubscribe wide mail
publish orders hello
publish history hello
publish timers hello --delay 1h --route-when-due
publish orders --lines < lines.txt
* publish wide --lines < lines.txt
topic commit orders {prepared}
topic rollback orders {prepared}
topic undecided orders
topic check orders
topic search history
topic search history --key order-7
! topic search history --key absent
* group create history billing
group absent history
group resend history billing --key order-7
* group reset history billing --to 2020-01-01T00:00:00Z
topic freeze timers
* topic export timers
topic thaw timers
push set target {own_url}
push list
push show target
push stop target
push resume target
push rotate target
push remove target
user create alice --no-password
user password alice --new-password-file password.txt
user grant alice 'shop/*' send receive
user limit alice --connections 20
user token alice ci
user revoke-token alice ci
user show alice
* user list
user revoke alice 'shop/*'
user disable alice
user enable alice
user delete alice
connection list
cluster status
cluster status --check
cluster upgrade
cluster freeze recurring
cluster frozen
cluster thaw recurring
* cluster digest
* cluster backup state.backup
* cluster check-backup state.backup
queue freeze frozen
* queue export frozen > frozen.jsonl
queue thaw frozen
* queue import target frozen.jsonl
* failed park retrying --all
* failed retry dead --all
* queue move delayed target --wait 10m
* queue purge done --history
* queue purge ready
topic delete orders --force
* topic delete timers --force
queue delete mail --force
* queue delete frozen --force
"""


def receipt(queue: str, **fields: str) -> str:
    return str(call("receive", queues=[queue], **fields)["messages"][0]["receipt"])


VALUES: dict[str, Callable[[], object]] = {
    "receipt": lambda: receipt("ready"),
    "part": lambda: receipt("parts", filter="news"),
    "leased": lambda: call("peek", queue="leased", state="leased", limit=1)["messages"][0]["id"],
    "last": lambda: rows("stats", "delayed")[0]["scheduled"] - 10,
    "acked": lambda: call("peek", queue="done", state="acked", limit=1)["messages"][0]["id"],
    "redrive": lambda: rows("redrive", "list")[-1]["redrive"],
    "prepared": lambda: cli("publish", "orders", "undecided", "--prepare").split()[0],
    "own_url": lambda: os.environ["GATEWAY"],  # The gateway has no allow-list, so it pushes nothing.
}


def write_files() -> None:
    Path("lines.txt").write_text("line\n" * 100)
    Path("password.txt").write_text("a password for this benchmark\n")
    Path("one.json").write_text(json.dumps({"queues": [{"name": "one"}]}))
    Path("transaction.jsonl").write_text(json.dumps({"do": "send", "queue": "ready", "body": "hello"}))


def check_completeness() -> None:
    """`holdfast help all` has a line for each command, with its arguments in capitals."""
    listed = cli("help", "all").partition("Global flags:")[0]
    commands = set(re.findall(r"^  ([a-z-]+(?: [a-z-]+)?)(?= [A-Z[]|  |$)", listed, re.MULTILINE))
    measured = {name for name in commands if re.search(rf"^([*!] |.* -- holdfast )?{name}( |$)", ROWS, re.MULTILINE)}
    if wrong := (commands - measured) ^ LEFT_OUT.keys():
        raise SystemExit(f"Each command needs a row or a reason in commands.py. Correct: {', '.join(sorted(wrong))}")


def run(line: str, expected: int) -> None:
    match = re.fullmatch(r"(.*?)(?: < (\S+))?(?: > (\S+))?", line)
    assert match
    arguments, source, target = match.groups(os.devnull)
    with Path(source).open() as stdin, Path(target).open("w") as stdout:
        command = ["holdfast", "--timeout", f"{PATIENCE}s", *shlex.split(arguments)]
        ended = subprocess.run(command, stdin=stdin, stdout=stdout, stderr=subprocess.PIPE, text=True, check=False)
    if ended.returncode != expected:
        raise SystemExit(f"holdfast {line}: exit code {ended.returncode}\n{ended.stderr}")


def measure_commands(only: re.Pattern[str]) -> Iterator[Result]:
    """The rows that `only` does not find run too, because later ones may need them."""
    write_files()
    for row in ROWS.strip().splitlines():
        mark, name = (row[0], row[2:]) if row[1] == " " else ("", row)
        line = re.sub(r"\{(\w+)\}", lambda value: str(VALUES[value[1]]()), name)
        work = partial(run, line, int(mark == "!"))
        if mark != "-" and only.search(name):
            yield Result(name, mark == "*", measure(work))
        else:
            work()
