"""What the two tests of docs/moving.md share: the page's commands, and a producer that never stops."""

import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import IO

sys.path += [str(Path(__file__).resolve().parents[2] / folder) for folder in ("lib", "doors/rocketmq")]
from support import PATIENCE, ROOT, until

KEYS = 3


class Page:
    """The code blocks of one section, which run in their order. The first one sets variables, and is replaced."""

    def __init__(self, heading: str, **variables: str) -> None:
        self.text = (ROOT / "docs/moving.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
        example, *self.blocks = re.findall(r"```sh\n(.*?)```", self.text, re.DOTALL)
        assert [line.split("=")[0] for line in example.splitlines()] == list(variables), example
        self.prelude = "set -eo pipefail\n" + "".join(f'{name}="{value}"\n' for name, value in variables.items())
        shutil.copytree(ROOT / "docs/examples/move", ".", dirs_exist_ok=True)

    def repeat(self) -> None:
        """The next block will run twice."""
        self.blocks.insert(0, self.blocks[0])

    def take(self, words: str) -> str:
        block = self.blocks.pop(0)
        assert words in block, (words, block)
        return block

    def run(self, words: str, output: IO[str] | None = None) -> None:
        script = self.prelude + self.take(words)
        subprocess.run(["bash", "-c", script], stdout=output, stderr=output, check=True, timeout=3 * PATIENCE)

    def differences(self) -> set[str]:
        """The fields in the first column of the section's table."""
        return {name for cell in re.findall(r"^\|(.*?)\|", self.text, re.MULTILINE) for name in cell.split("`")[1::2]}

    def start(self, words: str, first: str = "") -> contextlib.ExitStack:
        """For a block that leaves programs running, after the commands in `first`. They end when the result is closed."""
        script = f"{self.prelude}{first}\ntrap : TERM\n{self.take(words)}wait || wait"
        shell = subprocess.Popen(["bash", "-c", script], start_new_session=True)
        running = contextlib.ExitStack()
        running.callback(shell.wait)
        running.callback(os.killpg, shell.pid, signal.SIGTERM)
        return running


class Producer:
    """Sends numbered messages of a few keys, as jobs.py describes them, with the function in `send`."""

    def __init__(self, send: Callable[[str], None]) -> None:
        self.send = send
        self.sent: list[str] = []
        self.has_stopped = False
        self.thread = threading.Thread(target=self.produce, daemon=True)
        self.thread.start()

    def produce(self) -> None:
        for number in itertools.takewhile(lambda _: not self.has_stopped, itertools.count(1)):
            body = f"{number % KEYS}:{number}:0:ok"
            self.send(body)
            self.sent.append(body)
            time.sleep(0.1)

    def wait_for(self, count: int) -> None:
        wanted = len(self.sent) + count
        until(lambda: len(self.sent) >= wanted or not self.thread.is_alive(), "the producer has sent more")
        assert self.thread.is_alive(), "a send has failed"

    def move(self, send: Callable[[str], None]) -> None:
        self.send = send
        self.wait_for(2 * KEYS)

    def stop(self) -> None:
        self.wait_for(KEYS)
        self.has_stopped = True
        self.thread.join()
