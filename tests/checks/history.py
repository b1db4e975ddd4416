#!/usr/bin/env python3
"""Check that the guides describe today's product: they name no cluster level and no older release."""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ABOUT_RELEASES = {"operations/upgrade", "operations/older-releases", "changelog", "protocol", "formats"}
# Contributors must know about levels, because they add them.
FOR_CONTRIBUTORS = {"architecture", "changing", "decisions", "style", "testing", "test-reference"}
# A measurement says which release it is of.
WITH_MEASUREMENTS = {"README.md", "docs/performance.md"}
LEVEL = r"\blevels?\s+\d|\bcluster(?:'s)?\s+\**level|upgrade\.md#level"


def older_releases() -> str:
    """Return a pattern for the releases before this one, which matches no part of an IP address."""
    table = (ROOT / "tests/upgrade/releases").read_text()
    releases = re.findall(r"^(\d+\.\d+\.\d+) ", table, re.MULTILINE)
    return rf"(?<![\d.])(?:{'|'.join(map(re.escape, releases))})(?!\.?\d)"


def main() -> int:
    exempt = {ROOT / f"docs/{name}.md" for name in ABOUT_RELEASES | FOR_CONTRIBUTORS}
    pages = {ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("deploy/**/*.md")}
    level_or_release = f"{LEVEL}|{older_releases()}"
    status = 0
    for page in sorted(pages - exempt):
        name = page.relative_to(ROOT)
        if "node_modules" in name.parts:
            continue
        text = page.read_text()
        pattern = LEVEL if str(name) in WITH_MEASUREMENTS else level_or_release
        for match in re.finditer(pattern, text, re.IGNORECASE):
            line = text.count("\n", 0, match.start()) + 1
            print(f"{name}:{line}: {match[0]!r} belongs in docs/operations/older-releases.md", file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
