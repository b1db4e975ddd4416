"""The commands of a page: its blocks of code, and the commands that stand in its sentences and tables."""

import re
from pathlib import Path

TREE = Path(__file__).resolve().parents[3]
PROGRAM = re.compile(
    r"(holdfast[a-z-]*|deploy/\S+|[a-z]+ctl|apt|dpkg|docker|curl|openssl|cmake|git|scp|ssh|export"
    r"|\.|rm|cp|mv|ls|cat|sed|chown|chmod|mkdir|install|kill|mount|df|du) "
)
BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```$|(?<=\n\n)((?: {4}[^\n]*\n)+)", re.M | re.S)


def split_commands(code):
    """A loop, or lines that end in a backslash, are one command."""
    commands, lines = [], []
    for line in code.splitlines():
        lines.append(line.strip())
        if not line.endswith("\\") and (not lines[0].endswith("; do") or lines[-1] == "done"):
            commands.append("\n".join(lines))
            lines = []
    assert not lines, f"a command has no end: {lines}"
    return commands


class Pages:
    """blocks: (heading, number from 1) -> commands. settings: heading -> a fenced block that is no shell code.
    inline: the text between backticks -> the command; a page may leave `holdfast` out."""

    def __init__(self, *paths):
        self.blocks, self.settings, self.inline = {}, {}, {}
        self.tool_commands = tuple(
            c + " " for c in re.findall(r"^## ([a-z -]+)$", (TREE / "docs/cli.md").read_text(), re.M)
        )
        for path in paths:
            parts = re.split(r"^#+ (.*)$", (TREE / path).read_text(), flags=re.M)
            for heading, text in zip(parts[1::2], parts[2::2]):
                self.read_blocks(heading, text)
                self.read_inline(BLOCK.sub("", text))

    def read_blocks(self, heading, text):
        number = 0
        for language, fenced, indented in BLOCK.findall(text):
            if language == "text" or (fenced and not language and all(" = " in line for line in fenced.splitlines())):
                self.settings[heading] = fenced
                continue
            number += 1
            assert (heading, number) not in self.blocks, f"two sections are called {heading}"
            self.blocks[heading, number] = split_commands(fenced or indented)

    def read_inline(self, text):
        for span in re.findall(r"`([^`]+)`", text):
            span = " ".join(span.split())
            if PROGRAM.match(span):
                self.inline[span] = span
            elif " " in span and (span + " ").startswith(self.tool_commands):
                self.inline[span] = "holdfast " + span

    def untyped(self, blocks, spans):
        """What is left after these. A command in a sentence is typed when the same words were typed anywhere."""
        words = {c for key in blocks for c in self.blocks[key]} | {self.inline[span] for span in spans}
        return [
            f'block {n} of "{heading}": {commands[0]}'
            for (heading, n), commands in self.blocks.items()
            if (heading, n) not in blocks
        ] + [f"`{span}`" for span, command in self.inline.items() if command not in words]
