"""The command line of the generator."""

import argparse
import itertools
import sys
from collections.abc import Iterable
from pathlib import Path

from . import emit_c_api, emit_c_cli, emit_c_client, emit_c_records, emit_c_server, emit_c_types, emit_docs
from . import emit_go, emit_java, emit_js, emit_levels, emit_python, emit_reserve
from .entry import SpecError
from .load import FIELD_MAX, STATUS_MAX, load
from .load_operations import OPERATION_MAX
from .model import Spec
from .output import COMMAND, Output, stale_files


def outputs(root: Path, spec: Spec) -> list[Output]:
    return [
        *emit_c_types.emit(spec),
        *emit_c_records.emit(spec),
        *emit_c_server.emit(spec),
        *emit_c_client.emit(spec, (root / "proto/holdfast.h").read_text(encoding="utf-8")),
        *emit_c_cli.emit(spec),
        *emit_c_api.emit(spec),
        *emit_docs.emit(spec, root),
        *emit_go.emit(spec, root),
        *emit_js.emit(spec, root),
        *emit_java.emit(spec, root),
        *emit_python.emit(spec, root),
        *emit_reserve.emit(spec),
        *emit_levels.emit(spec, root),
    ]


def print_free(what: str, used: Iterable[int], highest: int) -> None:
    edges = sorted({0, *used, highest + 1})
    gaps = [(low + 1, high - 1) for low, high in itertools.pairwise(edges) if high - low > 1]
    print(f"{what:<19}" + (" ".join(f"{low}-{high}" if low < high else str(low) for low, high in gaps) or "none"))


def run(root: Path, check: bool, numbers: bool) -> int:
    spec = load(root)
    if numbers:
        print_free("operations", (op.number for op in spec.operations), OPERATION_MAX)
        print_free("fields", (field.number for field in spec.fields), FIELD_MAX)
        print_free("statuses", (status.number for status in spec.statuses), STATUS_MAX)
        return 0
    stale = stale_files(root, outputs(root, spec))
    if check and stale:
        print(f"These files do not match proto/spec: {', '.join(stale)}", file=sys.stderr)
        print("To rewrite them and all other derived files, run: tests/regenerate", file=sys.stderr)
        return 1
    for path, content in stale.items():
        (root / path).write_text(content, encoding="utf-8")
        print(f"wrote {path}")
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(prog=COMMAND, description="Write the files that follow from proto/spec.")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--check", action="store_true", help="write nothing; exit with 1 if a file is out of date")
    mode.add_argument("--numbers", action="store_true", help="print the free operation, field and status numbers")
    parser.add_argument("--root", type=Path, default=Path(__file__).resolve().parents[3], help="the repository")
    arguments = parser.parse_args()
    try:
        return run(arguments.root, arguments.check, arguments.numbers)
    except (SpecError, OSError) as error:
        print(error, file=sys.stderr)
        return 2
