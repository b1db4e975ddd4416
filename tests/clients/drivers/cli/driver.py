"""The driver of `holdfast worker`, whose handlers are shell commands. It knows only the commands of a worker."""

import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

CLI = [sys.argv[1], "--timeout", f"{sys.argv[2]}ms"]
if token_file := os.environ.get("HOLDFAST_DRIVER_TOKEN_FILE"):
    CLI += ["--token-file", token_file]
FLAGS = {"grace_ms": "--grace", "lease_ms": "--lease", "give_up_after_ms": "--give-up"}
printing = threading.Lock()


def emit(text):
    with printing:
        print(text, flush=True)


def start_worker(command, folder):
    flags = [f"{flag}={command[name]}ms" for name, flag in FLAGS.items() if name in command]
    words = ["worker", command["queue"], f"--concurrency={command['concurrency']}", *flags]
    # The suite kills its drivers, and the worker must not outlive this one.
    line = ["setpriv", "--pdeathsig=KILL", *CLI, *words, "--", Path(__file__).with_name("handler"), folder]
    worker = subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)

    def copy_events():
        for text in worker.stdout:
            if text.startswith('{"event"'):
                emit(text.strip())
        emit(json.dumps({"id": command["id"]} | ({"error": worker.returncode} if worker.wait() else {})))

    threading.Thread(target=copy_events).start()
    return worker


def script_for(order):
    """A failed send ends with an exit code of the script's own."""
    outcome, cli = order["outcome"], shlex.join(CLI)
    if "to" not in order:
        return "exit " + {"ack": "0", "error": "1", "retry": "1", "later": "75", "reject": "65"}[outcome]
    body = bytes.fromhex(order["message"]["body"]).decode()
    dedup = {name: value for name, value in order["message"].items() if name == "dedup_id"}
    if outcome == "forward":
        ack = json.dumps({"do": "ack", "queue": "$HOLDFAST_QUEUE", "receipt": "$HOLDFAST_RECEIPT"})
        send = json.dumps({"do": "send", "queue": order["to"], "body": body, **dedup})
        return f"{cli} tx >/dev/null <<END || exit 9\n{ack}\n{send}\nEND\n"
    if outcome == "bundle":
        bundle = shlex.join([order["to"], "next"])
        return f"({cli} bundle open {bundle} && {cli} bundle close {bundle} {shlex.quote(body)}) >/dev/null || exit 9\n"
    command = {"timer": "publish --route-when-due", "prepare": "publish --prepare"}.get(outcome, outcome)
    words = [order["to"], body, *(f"--dedup-id={value}" for value in dedup.values())]
    return f"{cli} {command} {shlex.join(words)} >/dev/null || exit 9\n" * order.get("count", 1)


def main(folder):
    worker = None
    # On a busy machine, the worker can subscribe, and the suite can stop it, before start_worker has returned.
    stopped_early = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: worker.terminate() if worker else stopped_early.set())
    for command in map(json.loads, sys.stdin):
        match command["do"]:
            case "work":
                worker = start_worker(command, folder)
                if stopped_early.is_set():
                    worker.terminate()
                continue
            case "ensure":
                subprocess.run([*CLI, "queue", "ensure", command["queue"]], check=True, stdout=subprocess.DEVNULL)
            case "finish":
                (folder / "draft").write_text(script_for(command))
                (folder / "draft").rename(folder / f"{command['receipt']}.sh")
            case "stop":
                worker.terminate()
            case other:
                raise NotImplementedError(other)
        emit(json.dumps({"id": command["id"]}))


main(Path(tempfile.mkdtemp()))  # The suite sets TMPDIR to a folder that it removes.
