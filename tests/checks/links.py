"""Check that every relative link in a Markdown file leads to a file, and to a heading if it names one."""

import re
import sys
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = ("proto", "raftlog", "broker", "tests", "deploy", "docs")


@cache
def prose(page):
    return re.sub(r"^```.*?^```", "", page.read_text(), flags=re.M | re.S)


def anchors(page):
    """The anchors that GitHub gives to the headings."""
    headings = re.findall(r"^#+ (.*)$", prose(page), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def broken_links(page):
    for link in re.findall(r"\]\((?!https?://|mailto:)([^) ]+)\)", prose(page)):
        path, _, anchor = link.partition("#")
        target = (page.parent / path).resolve() if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            yield link


pages = [*ROOT.glob("*.md"), *(page for folder in FOLDERS for page in (ROOT / folder).rglob("*.md"))]
broken = [(page, link) for page in sorted(pages) if "node_modules" not in page.parts for link in broken_links(page)]
for page, link in broken:
    print(f"docs: {page.relative_to(ROOT)} links to {link}, which does not exist", file=sys.stderr)
sys.exit(bool(broken))
