"""Run episodes of an application, and judge what it saw against seven promises."""

import argparse
import collections
import functools
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

from promises.application import manual_of
from promises.choices import Chooser, Plan, pairs_in
from promises.episode import run_episode
from promises.judge import judge
from support import BUILD, ROOT

COMMAND = "tests/clients/promises/run"
SKIPPED = 77


def source_of(release: str | None) -> pathlib.Path:
    return BUILD / "released" / release / "source" if release else ROOT


@functools.cache
def driver_command(client: str, release: str | None) -> str:
    """A release is tested with its own drivers and libraries."""
    source = source_of(release)
    build = BUILD / "promises" / (release or "current")
    (build / "clients" / client).mkdir(parents=True, exist_ok=True)
    environment = os.environ | {"HOLDFAST_BUILD": str(build)}
    if release and client in ("python", "asyncio"):  # Its drivers accept only the packages that it has listed.
        environment["HOLDFAST_TOOLS"] = str(build / "tools")
        subprocess.run([source / "tests/tools/install", "python-client"], env=environment, check=True)
    prepare = source / "tests/clients/drivers" / client / "prepare"
    prepared = subprocess.run([prepare], cwd=source, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    if prepared.returncode:
        print(prepared.stdout)
        sys.exit(prepared.returncode)
    return prepared.stdout


def passes(plan: Plan, release: str | None, chooser: Chooser) -> bool:
    print(COMMAND, *(["--release", release] if release else []), "--seed", plan.seed, *plan.words(), flush=True)
    node = (BUILD / "released" / release if release else BUILD) / "holdfastd"
    driver = driver_command(plan.settings["client"], release)
    folder, start = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-promises-")), time.monotonic()
    crashes = []  # of a handler or a proxy
    threading.excepthook = lambda crash: crashes.append(crash.exc_value)
    history, exercised = run_episode(plan, folder / "cluster", node, driver, manual_of(source_of(release)))
    if crashes:
        raise crashes[0]
    chooser.exercised |= pairs_in(exercised)
    kinds = collections.defaultdict(list)
    for promise, text in judge(history):
        kinds[promise, text.partition(":")[0]].append(text)
    for (promise, _), texts in kinds.items():
        print(f"  BROKEN promise {promise}: {texts[0]}" + (f" (and {len(texts) - 1} more)" if texts[1:] else ""))
    print(f"  {len(history)} observations in {time.monotonic() - start:.0f} s", flush=True)
    if kinds:
        (folder / "history.txt").write_text("".join(f"{record}\n" for record in history))
        for log in folder.glob("cluster/*.log"):
            log.rename(folder / log.name)
        print(f"  The command above replays this episode. Its history and logs are in {folder}")
    shutil.rmtree(folder / "cluster" if kinds else folder)
    return not kinds


def main() -> int:
    parser = argparse.ArgumentParser(COMMAND, description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the seed of the first episode")
    parser.add_argument("--episodes", type=int, default=1)
    parser.add_argument("--release", help="test this release, which tests/upgrade/released.sh has built")
    parser.add_argument("--without", action="append", default=[], metavar="VALUE", help="never choose this")
    parser.add_argument("fixed", nargs="*", metavar="NAME=VALUE,...", help="narrow a choice, or give the events")
    options = parser.parse_intermixed_args()
    fixed = {name: values.replace(",", " ").split() for name, _, values in (w.partition("=") for w in options.fixed)}
    try:
        chooser = Chooser(fixed, set(options.without))
    except ValueError as error:
        parser.error(str(error))
    if not all(chooser.values.values()):
        print("--without leaves a choice without a value.")
        return SKIPPED
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    seeds = range(options.seed, options.seed + options.episodes)
    passed = sum(passes(chooser.choose(seed), options.release, chooser) for seed in seeds)
    if options.episodes > 1:
        print(chooser.report())
    print(f"{passed} of {options.episodes} episodes kept all promises")
    return 0 if passed == options.episodes else 1


if __name__ == "__main__":
    sys.exit(main())
