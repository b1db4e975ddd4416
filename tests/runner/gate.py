"""The rules of tests/run --release, which says whether one commit may be released.

The gate takes long, so it must survive an interruption, and a corrected sentence in the manual must not start it over.
Each pass therefore goes into the journal with a fingerprint of what it tested, and counts only while that fingerprint
stays the same. When every step has such a pass, the gate writes its result file.

The fingerprints come from the commit. So the gate refuses a tree that differs from its commit, and stops without
recording the step if the tree changes during a run.
"""

import hashlib
from pathlib import Path

from job import ROOT, Result
from journal import Journal, current_commit, git
from plan import Step

# These layers read the whole tree, including the manual and the tests.
READ_EVERY_FILE = ["lint", "checks"]


def is_product(path: str) -> bool:
    return not path.startswith(("tests/", "docs/")) and not path.endswith(".md")


def digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]


def refusal() -> str:
    """Why the gate cannot run on this tree, or an empty string if it can."""
    if not git("ls-tree", "HEAD"):
        return "--release needs a clone that git can read, because its result names a commit"
    if changes := git("status", "--porcelain", "--untracked-files=normal").decode(errors="replace"):
        return f"--release tests one commit. Commit or remove these changes first:\n{changes.rstrip()}"
    return ""


def fingerprints(steps: list[Step]) -> dict[str, str]:
    """For each step: the product, the step's command line and settings, and the scripts on that command line."""
    rows = (row.partition("\t") for row in git("ls-tree", "-rz", "HEAD").decode().split("\0") if row)
    files = {path: version for version, _, path in rows}
    everything = digest(files)
    product = digest({path: version for path, version in files.items() if is_product(path)})
    result = {}
    for step in steps:
        code = everything if step.layer in READ_EVERY_FILE else product
        scripts = [files.get(word.removeprefix(f"{ROOT}/")) for word in step.test.command]
        result[step.name] = digest([code, step.test.command, step.test.values("ENVIRONMENT"), scripts])
    return result


class Gate(Journal):
    def __init__(self, folder: Path, commit: str, steps: list[Step]) -> None:
        """`steps` are all steps of the gate, also if this call runs only some of them."""
        super().__init__(folder / "release-tests.tsv", commit)
        self.fingerprints = fingerprints(steps)

    def require_same_tree(self) -> None:
        if current_commit() != self.commit:
            raise SystemExit("tests/run: the tree changed during the run. Commit or undo the change, and run it again.")

    def record(self, result: Result) -> None:
        self.require_same_tree()
        super().record(result)

    def conclude(self, path: Path) -> None:
        """Write the result file if every step has passed."""
        self.require_same_tree()
        names = list(self.fingerprints)
        if left := self.left(names):
            print(f"tests/run: {self.commit} is not qualified yet: {len(left)} of {len(names)} steps have not passed")
            return
        minutes = sum(float(self.entries[name].elapsed) for name in names) / 60
        summary = f"All {len(names)} steps passed with no skip, in {minutes:.0f} minutes."
        lines = [f"commit {git('rev-parse', 'HEAD').decode().strip()}", summary, *self.remarks(names), ""]
        path.write_text("\n".join(lines) + "\n" + self.table(names))
        print(f"tests/run: {self.commit} may be released. {summary} See {path}")
