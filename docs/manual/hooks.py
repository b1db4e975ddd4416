"""MkDocs hooks that build the manual from the repository's Markdown, which stays where it is.

The manual has README.md, the pages of docs/ and deploy/, and every file that their links lead to. A linked source file
becomes a page too. The pages are written for GitHub, so the hooks also convert what Python-Markdown reads differently.
"""

import json
import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, InclusionLevel  # type: ignore[import-not-found]

ROOT = Path(__file__).resolve().parents[2]
LINK = re.compile(r"(?<=\]\()(?!https?://|mailto:)[^)#\s]+(?=[)#])")
FENCED = re.compile(r"(^ *```.*?^ *```)", re.M | re.S)
LIST_MARKER = re.compile(r"(-|\d+\.) ")
USED_AS_THEY_ARE = (".md", ".png", ".svg")
SEARCH_WORKER = "search/worker.js"
RARELY_SEARCHED = ("docs/protocol.md", "docs/changelog.md")


def target_of(page: str, link: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), link))


def name_in_manual(path: str) -> str:
    return path if path.endswith(USED_AS_THEY_ARE) else f"{path}.md"


def with_linked_files(pages: list[str]) -> list[str]:
    """Links to missing files are left for MkDocs to report."""
    found = list(pages)
    for path in found:
        if path.endswith(".md"):
            for link in LINK.findall(FENCED.sub("", (ROOT / path).read_text("utf-8"))):
                target = target_of(path, link)
                if target not in found and (ROOT / target).is_file():
                    found.append(target)
    return found


def reindent_lists(markdown: str) -> str:
    """GitHub aligns the content of an item with its text. Python-Markdown needs four spaces for each level, and an
    empty line before a list, and before an item that follows a nested block."""
    lines: list[str] = []
    columns: list[int] = []  # where the text of each open item begins
    fenced = after_block = False
    for line in markdown.splitlines():
        text = line.lstrip(" ")
        indent = len(line) - len(text)
        if not text:
            lines.append("")
            after_block = True
            continue
        columns = [column for column in columns if column <= indent]
        extra = indent - max(columns, default=0)
        line = " " * (4 * len(columns) + extra) + text
        fenced ^= text.startswith("```")
        if not fenced and extra < 4 and (marker := LIST_MARKER.match(text)):
            if after_block:
                lines.append("")
            after_block = False
            columns.append(indent + marker.end())
        lines.append(line)
    return "\n".join(lines)


def on_config(config: Any) -> None:
    # These replace a script that the offline plugin would load from the Internet.
    config.extra["polyfills"] = [SEARCH_WORKER, "search.js"]


def on_files(files: Any, config: Any) -> None:
    paths = [ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("deploy/**/*.md")]
    pages = sorted(str(path.relative_to(ROOT)) for path in paths if "node_modules" not in path.parts)
    for path in with_linked_files(pages):
        source = ROOT / path
        if path.endswith(USED_AS_THEY_ARE):
            file = File(path, str(ROOT), config.site_dir, config.use_directory_urls)
        else:
            listing = f"# {path}\n\n```{source.suffix[1:]}\n{source.read_text('utf-8')}```\n"
            file = File.generated(config, name_in_manual(path), content=listing)
        if path not in pages:
            file.inclusion = InclusionLevel.NOT_IN_NAV
        files.append(file)


def search_settings(page: Any) -> dict[str, Any]:
    """Most searches are for a task, so a guide ranks above a page that merely has the words in a heading."""
    path = page.file.src_uri
    if path.startswith("docs/options/"):
        return {"boost": 0.3}
    if not page.ancestors:
        return {"exclude": True}
    if page.ancestors[-1].title == "Internals" or path in RARELY_SEARCHED:
        return {"boost": 0.1}
    return {"boost": 0.5 if page.ancestors[-1].title == "Reference" else 1}


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    page.meta["search"] = search_settings(page)
    parts = FENCED.split(reindent_lists(markdown))
    parts[::2] = [LINK.sub(lambda link: name_in_manual(link[0]), prose) for prose in parts[::2]]
    return "".join(parts)


def on_page_content(html: str, **_: Any) -> str:
    """In a table, GitHub removes the backslash before a bar, also in code."""
    return re.sub(r"<td.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)


def on_post_build(config: Any) -> None:
    """Store the source of the theme's search worker for assets/search.js."""
    site = Path(config.site_dir)
    [worker] = site.glob("assets/javascripts/workers/search.*.min.js")
    (site / SEARCH_WORKER).write_text(f"window.searchWorkerSource = {json.dumps(worker.read_text('utf-8'))};\n")
