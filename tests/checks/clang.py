#!/usr/bin/env python3
"""Every source compiles with clang without a warning, and warnings stop only our own builds.

It configures a build for clang and runs its commands with -fsyntax-only, which takes a fraction of a build's time.

usage: tests/checks/clang.py [PREFIX...]      only the sources whose paths begin with one of these
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def find_clang():
    """Debian's clang-tidy brings clang-N, but no `clang`."""
    versions = sorted(Path("/usr/bin").glob("clang-[0-9][0-9]"))
    return shutil.which("clang") or (str(versions[-1]) if versions else None)


def configure(build, *options):
    """The first command for each source: some tests compile a source of the product again."""
    subprocess.run(["cmake", "-S", ROOT, "-B", build, *options], check=True, stdout=subprocess.DEVNULL)
    entries = json.loads(Path(build, "compile_commands.json").read_text())
    return {entry["file"]: shlex.split(entry["command"]) for entry in reversed(entries)}


def complaints(command):
    output = command.index("-o")
    command = [*command[:output], *command[output + 2 :], "-fsyntax-only"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    return (result.stderr or f"{shlex.join(command)} failed\n") if result.returncode != 0 else ""


def main():
    clang = find_clang()
    if clang is None:
        print("skipped: clang is not installed (deploy/packages --all-tests)")
        return 77
    with tempfile.TemporaryDirectory() as build:
        plain = configure(build, f"-DCMAKE_C_COMPILER={clang}")
        assert not any("-Werror" in command for command in plain.values()), "a warning stops a user's build"
        ours = configure(build, "-DHOLDFAST_WERROR=ON")
        assert all("-Werror" in command for command in ours.values()), "HOLDFAST_WERROR has no effect"
        # Its header is generated.
        subprocess.run(
            ["cmake", "--build", build, "--target", "rocketmq_messages"], check=True, stdout=subprocess.DEVNULL
        )
        prefixes = tuple(f"{ROOT}/{prefix}" for prefix in sys.argv[1:] or [""])
        commands = [command for source, command in ours.items() if source.startswith(prefixes)]
        assert commands, "there is no such source"
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            found = [text for text in pool.map(complaints, commands) if text]
    print("".join(found) + f"clang: {len(commands)} sources, {len(found)} with warnings or errors")
    return 1 if found else 0


sys.exit(main())
