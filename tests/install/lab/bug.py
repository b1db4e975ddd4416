"""The steps of docs/operations/bugs.md, on nodes that have the bug of tests/cluster/planted_bug.c."""

import time
from collections.abc import Callable

from commands import Page
from support import TIMING

BUG = "crash SEND place_put first 99;crash SEND place_put orders 99"
PLATFORMS = ("systemd", "docker hosts", "docker machine", "kubernetes")
RECOVERY_SECONDS = 300


def recover(run: Callable[[str], str], platform: str) -> None:
    """`run` runs a script on the operator's machine."""
    login = Page("docs/operations/bugs.md")("Bring the cluster back", PLATFORMS.index(platform) + 1)

    def sh(script: str) -> str:
        return run(login + script)

    sh("until holdfast cluster status --check; do sleep 1; done")
    sh("for queue in first orders mail; do holdfast queue create $queue; holdfast send $queue before; done")
    sh("holdfast queue create armed")
    start = time.monotonic()
    sh("if holdfast send first fatal --timeout 1s; then exit 1; fi; holdfast send mail unattended --timeout 3m")
    print(f"The cluster served again by itself {time.monotonic() - start:.0f} s after the failing request.")
    assert "first" in sh("holdfast cluster frozen")
    sh("until holdfast cluster status --check; do sleep 1; done")

    # One queue is frozen already, so the second bug needs the operator.
    start = time.monotonic()
    sh("if holdfast send orders fatal --timeout 3s; then exit 1; fi")
    status = sh(
        "until holdfast cluster status >status; grep -q \"Run 'holdfast cluster recover'\" status; do sleep 1; done; "
        "cat status"
    )
    assert '(SEND on queue "orders") failed at' in status and "Do not wipe any node" in status, status
    assert "The cluster serves again" in sh("holdfast cluster recover --timeout 3m")
    sh("holdfast send mail after")
    seconds = time.monotonic() - start
    print(f"{status}\nThe cluster served again {seconds:.0f} s after the failing request.")
    assert not TIMING or seconds < RECOVERY_SECONDS

    assert sh("holdfast peek mail --json").count('"body"') == 3
    assert "Frozen" in sh("! holdfast send orders again --timeout 1s 2>&1")
    sh("until holdfast cluster status --check; do sleep 1; done; holdfast cluster digest")
    # The bug is active only while that queue exists, so this stands for a corrected release.
    sh("holdfast queue delete armed; holdfast queue thaw orders")
    messages = sh("holdfast peek orders --json")
    assert messages.count('"body"') == 1 and "before" in messages, messages
