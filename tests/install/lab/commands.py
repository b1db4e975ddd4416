"""Runs commands in the lab or on one of its machines."""

import subprocess
import time

from pages import Pages
from support import PATIENCE


def sh(script: str, machine: int | None = None, prelude: str = "") -> str:
    """Returns the output. Any failed command fails the test."""
    print(time.strftime("%T"), f"{machine or 'lab'}$", script.strip())
    line = ["timeout", str(PATIENCE), "bash", "-eo", "pipefail", "-c", f"{prelude}\n{script}"]
    place = ["on", str(machine)] if machine else []
    done = subprocess.run(place + line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    assert done.returncode == 0, f"exit code {done.returncode} of:\n{script}\n{done.stdout[-4000:]}"
    return done.stdout.strip()


class Page(Pages):
    def __call__(self, heading: str, *numbers: int) -> str:
        """The commands of these blocks below the heading."""
        return "".join(command + "\n" for number in numbers for command in self.blocks[heading, number])
