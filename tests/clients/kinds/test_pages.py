"""The shops of the manual and their tests, run as they are printed."""

import re
import shutil
import subprocess
import sys

import pytest
from conftest import BUILT, CLASS_PATH, HERE, JAVA
from test_types import MYPY, TSC

from support import ROOT, until

JUNIT = ["org.junit.platform.console.ConsoleLauncher", "execute", "--fail-if-no-tests", "--select-class", "ShopTest"]
PYTEST = [sys.executable, "-m", "pytest", "-p", "holdfast_client._pytest_plugin", "-p", "no:cacheprovider"]
# For each page: the commands that build the shop, run it, and test it.
SHOPS = {
    "python": (["env", f"MYPYPATH={ROOT}/proto/python", *MYPY, "shop.py"], [sys.executable, "-u", "shop.py"], PYTEST),
    "typescript": (
        [*TSC, "--allowImportingTsExtensions", "shop.mts", "shop.test.mts"],
        ["node", "shop.mts"],
        ["node", "--test"],
    ),
    "go": (["go", "build", "-o", "shop", "."], ["./shop"], ["go", "test"]),
    "java": (
        ["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", CLASS_PATH, "Shop.java", "ShopTest.java"],
        [*JAVA, "-cp", f".:{CLASS_PATH}", "Shop"],
        [*JAVA, "-cp", f".:{CLASS_PATH}", *JUNIT],
    ),
}


@pytest.mark.parametrize("page", SHOPS)
def test_a_shop(client, run, tmp_path, page):
    text = (ROOT / f"docs/start/{page}.md").read_text()
    assert len(text.split()) <= 1200
    for name, code in re.findall(r"Save this\s+as\s+`(.+?)`.*?^```\w+\n(.*?)^```", text, re.M | re.S):
        (tmp_path / name).write_text(code)
    module = (HERE / "go/go.mod").read_text().replace("../../../..", str(ROOT))
    (tmp_path / "go.mod").write_text(module)
    shutil.copy(HERE / "go/go.sum", tmp_path)
    (tmp_path / "node_modules").symlink_to(BUILT / "node_modules")
    build, shop, test = SHOPS[page]
    subprocess.run(build, cwd=tmp_path, check=True)

    run(*shop, "send").ends()
    worker = run(*shop, "work")
    worker.await_lines("", 4)
    shown = re.search(r"^```text\n(.*?)^```", text, re.M | re.S)[1].splitlines()
    assert sorted(worker.stop()) == sorted(shown)
    assert [job.keys for job in client.ops.peek(queue="default", state=3).messages] == [["order-18"]]
    assert [rule.key for rule in client.ops.recur_list(queue="default").recurs] == ["kind:shop/nightly_report"]

    subprocess.run(test, cwd=tmp_path, check=True)


def test_long_jobs_waits_and_batches(client, run):
    def counts():
        stats = client.queue("default").stats()
        return stats.acked_total, stats.ready, stats.parked, stats.rate_limited_groups

    program = re.search(r"^```python\n(.*?)^```", (ROOT / "docs/kinds.md").read_text(), re.M | re.S)[1]
    worker = run(sys.executable, "-u", "-c", program)
    assert worker.await_lines("importing from row ", 2) == ["0", "1000"]
    until(lambda: counts() == (2, 1, 1, 1))
    worker.stop()
