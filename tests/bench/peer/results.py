"""The samples of one or several runs of the script, and their file format."""

import json
import math
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from .host import Failure
from .measure import Sample


@dataclass
class Results:
    conditions: list[str] = field(default_factory=list)
    systems: dict[str, str] = field(default_factory=dict)  # descriptions by name
    notes: list[str] = field(default_factory=list)
    samples: dict[str, dict[str, list[Sample]]] = field(default_factory=dict)  # by scenario, then by system

    def add(self, scenario: str, system: str, sample: Sample) -> None:
        self.samples.setdefault(scenario, {}).setdefault(system, []).append(sample)

    def save(self, path: Path) -> None:
        """Replaces the file in one step, so an interrupted run leaves its samples so far."""
        samples = [
            {"scenario": scenario, "system": system} | {key: known(value) for key, value in sample._asdict().items()}
            for scenario, rows in self.samples.items()
            for system, runs in rows.items()
            for sample in runs
        ]
        draft = path.with_name(path.name + ".new")
        draft.write_text(json.dumps(asdict(self) | {"samples": samples}, indent=1) + "\n")
        draft.replace(path)


def known(value: Any) -> Any:
    """JSON has no NaN."""
    return None if isinstance(value, float) and math.isnan(value) else value


def read_results(paths: list[Path]) -> Results:
    results = Results()
    for path in paths:
        try:
            saved = json.loads(path.read_text())
            results.conditions = list(dict.fromkeys(results.conditions + saved["conditions"]))
            results.notes = list(dict.fromkeys(results.notes + saved["notes"]))
            results.systems |= saved["systems"]
            for row in saved["samples"]:
                values = [math.nan if row.get(key) is None else row[key] for key in Sample._fields]
                results.add(row["scenario"], row["system"], Sample(*values))
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise Failure(f"{path} is not a file that `peers --save` wrote: {error}") from error
    return results
