#!/usr/bin/env python3
"""The retry settings that the manual and the examples show keep a failing job for an outage of an hour."""

import re
import sys

from samples import ROOT, all_samples

HOUR_MS = 3_600_000
UNITS_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": HOUR_MS}
LIMIT = re.compile(r"(max_?failures|maxReceiveCount|\btries)[\"']?\s*[=:(]\s*(\d+)", re.IGNORECASE)
DEFAULTS = dict(re.findall(r"^\| `(\w+)` \| \w+ \| (\w+) \|", (ROOT / "docs/attributes.md").read_text(), re.MULTILINE))
# These show a dead letter, and the reader shall not wait an hour for it.
MEANT_TO_FAIL = {
    ("docs/tutorial.md", "tries=3"),
    ("docs/bundles.md", " rows "),
    ("docs/troubleshooting.md", " orders "),
}
# These consumers fail a job by letting its lease end.
BY_LEASE = ("docs/sqs.md", "docs/mns.md", "docs/beanstalk.md")


def milliseconds(text: str) -> int:
    number, unit = re.fullmatch(r"(\d+)(\D*)", text).groups()
    return int(number) * UNITS_MS[unit or "ms"]


def shortest_span_ms(line: str, failures: int, by_lease: bool) -> float:
    """The time from the first failure to the last, if the jitter shortens every wait."""
    settings = DEFAULTS | dict(re.findall(r"\b(retry\w*|lease)=([\w,]+)", line))
    if by_lease:
        return (failures - 1) * milliseconds(settings["lease"])
    first, longest = milliseconds(settings["retry_initial"]), milliseconds(settings["retry_max"])
    if settings["retry"] == "steps":
        steps = [milliseconds(step) for step in settings["retry_steps"].split(",")]
        waits = [steps[min(n, len(steps) - 1)] for n in range(failures - 1)]
    else:
        factor = {"fixed": 1, "exponential": int(settings["retry_multiplier"])}[settings["retry"]]
        waits = [min(first * factor**n, max(first, longest)) for n in range(failures - 1)]
    return sum(waits) * (1 - int(settings["retry_jitter"]) / 100)


def main() -> int:
    checked, short = 0, []
    for sample in all_samples():
        for line in sample.text.splitlines():
            limit = LIMIT.search(line)
            if limit and not any(sample.path == page and text in line for page, text in MEANT_TO_FAIL):
                checked += 1
                span_ms = shortest_span_ms(line, int(limit[2]), sample.path in BY_LEASE)
                if 0 < int(limit[2]) and span_ms < HOUR_MS:
                    short.append(f"{sample}: gives up after {span_ms / 1000:.0f} s: {line.strip()}")
    print(*short, f"{checked} settings, of which {len(short)} give up within an hour", sep="\n")
    return 1 if short or checked == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
