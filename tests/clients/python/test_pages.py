"""The programs of the client's page and its examples, run as a user would."""

import pathlib
import re
import signal
import subprocess
import sys

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[3]
EXAMPLES = ROOT / "proto/python/examples"
BLOCKS = re.findall(r"^```python\n(.*?)^```", (ROOT / "docs/clients/python.md").read_text(), re.MULTILINE | re.DOTALL)


def run_until(line, stop, *arguments):
    """Stop a program after its first line, which must be `line`. Returns its exit code and its stderr."""
    command = ["timeout", "--foreground", "-s", "KILL", "120", sys.executable, "-u", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        first = process.stdout.readline()
        process.send_signal(stop)
        rest, errors = process.communicate()
    assert first + rest == line + "\n", errors
    return process.returncode, errors


def expect_all_done(queue):
    stats = queue.stats()
    assert (stats.acked_total, stats.failed, stats.ready, stats.leased, stats.scheduled) == (1, 0, 0, 0, 0)


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT])
def test_first_lines(holdfast, stop):
    assert run_until("mail to bob", stop, "-c", BLOCKS[0]) == (0, "")
    expect_all_done(holdfast.client.queue("mail"))


def test_first_lines_with_asyncio(holdfast):
    assert run_until("received hello", signal.SIGINT, "-c", BLOCKS[1])[1].endswith("KeyboardInterrupt\n")
    expect_all_done(holdfast.client.queue("mail"))


def test_several_queues(holdfast):
    assert run_until("encoded holiday.mov", signal.SIGTERM, "-c", BLOCKS[2]) == (0, "")
    expect_all_done(holdfast.client.queue("videos"))


def test_a_result(holdfast):
    assert subprocess.check_output([sys.executable, "-c", BLOCKS[3]], timeout=120) == b"3 pages\n"


def test_the_test_on_the_page(holdfast):
    names = {}
    exec(BLOCKS[4], names)
    names["test_reminder"](holdfast)


def test_the_tests_of_the_first_lines_leave_the_real_cluster_alone(holdfast, run, tmp_path):
    """The outer fixture plays the real cluster."""
    settings = re.search(r"^```toml\n(.*?)^```", (ROOT / "docs/clients/python.md").read_text(), re.M | re.S)[1]
    files = {"pyproject.toml": settings, "mailer.py": BLOCKS[0], "test_mailer.py": BLOCKS[5]}
    files["conftest.py"] = "import atexit, mailer\natexit.register(mailer.mail.ensure)"
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert "2 passed" in run(["-m", "pytest", "-q", tmp_path / "test_mailer.py"]).ends()[-1]
    assert holdfast.client.ops.queue_list().queue_infos == []


def test_order_timeout(holdfast):
    assert run_until("order-2 was not paid in time", signal.SIGTERM, EXAMPLES / "order_timeout.py") == (0, "")
    expect_all_done(holdfast.client.queue("order-timeouts"))


def test_long_job(holdfast):
    assert run_until("encoded holiday.mov in delivery 1", signal.SIGTERM, EXAMPLES / "long_job.py") == (0, "")
    expect_all_done(holdfast.client.queue("videos"))
    assert holdfast.client.queue("encoded").stats().ready == 1


def test_an_import_as_a_bundle(holdfast):
    program = ROOT / "docs/examples/bundle_import.py"
    output = subprocess.check_output([sys.executable, program], timeout=120, text=True)
    assert output.endswith("build the index of 100 rows\nthe import is done\n"), output
