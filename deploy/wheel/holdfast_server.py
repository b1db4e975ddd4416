"""The programs of Holdfast: holdfastd, holdfast and holdfast-gateway, with their libraries."""

import os
import signal
import sys
from pathlib import Path
from typing import NoReturn


def path(program: str) -> Path:
    """The path of one of the programs."""
    return Path(__file__).resolve().parent / "bin" / program


def _run(program: str) -> NoReturn:
    # Python ignores these signals, and the program and its children would inherit that.
    for number in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(number, signal.SIG_DFL)
    os.execv(path(program), [program, *sys.argv[1:]])


def holdfastd() -> NoReturn:
    _run("holdfastd")


def holdfast() -> NoReturn:
    _run("holdfast")


def holdfast_gateway() -> NoReturn:
    _run("holdfast-gateway")
