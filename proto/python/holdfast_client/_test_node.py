"""The process of a test node. docs/clients/README.md has the rules, which the helpers of all languages share."""

import importlib
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

STOP_SECONDS = 10
WORD = re.compile(r"""(?:"[^"]*"|'[^']*'|\S)+""")
QUOTED = re.compile(r""""([^"]*)"|'([^']*)'""")


def _find_command() -> list[str]:
    value = os.environ.get("HOLDFASTD", "")
    if os.path.isfile(value):
        return [value]
    if words := [QUOTED.sub(r"\1\2", word) for word in WORD.findall(value)]:
        return words
    with suppress(ImportError):  # the PATH lacks a virtual environment that was not activated
        return [str(importlib.import_module("holdfast_server").path("holdfastd"))]
    return ["holdfastd"]


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


@contextmanager
def run_node() -> Iterator[str]:
    """Run an empty node, and give its address."""
    name, *words = _find_command()
    program = shutil.which(name)
    if program is None:
        raise FileNotFoundError(
            f"{name} was not found. Install the holdfast-server wheel, or set HOLDFASTD to the path of holdfastd or to "
            "a command that starts it; see docs/clients/README.md in Holdfast's repository"
        )
    address, listen = None, ["--listen", "127.0.0.1:0"]
    if any("{port}" in word for word in words):
        port = _free_port()
        words = [word.replace("{port}", str(port)) for word in words]
        address = f"127.0.0.1:{port}"
        listen = ["--advertise", address]
    command = [program, *words, "--dev", *listen]
    command += ["--peer-listen", "127.0.0.1:0", "--http-listen", "off", "--gateway-listen", "off"]
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder:
        environment = {key: value for key, value in os.environ.items() if not key.startswith("HOLDFAST_")}
        environment["HOLDFASTD_DATA"] = os.path.join(folder, "data")  # unlike a flag, it does not reach a container
        log = Path(folder, "log")
        with log.open("wb") as errors:
            process = subprocess.Popen(
                command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors
            )
        with process:
            try:
                line = next((line for line in process.stdout or () if line.startswith(b'{"listen"')), None)
                if line is None:
                    raise RuntimeError(f"{program} did not start:\n{log.read_text(errors='replace')}")
                yield address or json.loads(line)["listen"]
            finally:
                if words:  # SIGKILL would leave a container running
                    process.terminate()
                    with suppress(subprocess.TimeoutExpired):
                        process.wait(STOP_SECONDS)
                process.kill()
