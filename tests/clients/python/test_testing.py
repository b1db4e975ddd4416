"""The helpers for users' tests."""

import asyncio
import os

import holdfast_client as hf
import pytest
from holdfast_client.testing import Server

SHOP_TEST = """
import asyncio, os, subprocess, sys
import holdfast_client as hf

connected, unused, tasks = hf.Client().queue("mail"), hf.Client(tls=True).queue("mail"), hf.AsyncClient().queue("mail")
loop = asyncio.new_event_loop()
connected.send("at import")
loop.run_until_complete(tasks.stats())
worker = hf.Client().queue("idle").worker(print)
explicit = hf.Client(os.environ["HOLDFAST_CLUSTER"]).queue("mail")
os.environ.update(HOLDFAST_TLS="1", HOLDFAST_TOKEN="secret")
with_variables = hf.Client().queue("mail")

def check(holdfast):
    assert not worker.running
    connected.create()
    for queue in connected, unused, with_variables, hf.Client().queue("mail"):
        queue.send("x")
    loop.run_until_complete(tasks.send("x"))
    subprocess.run([sys.executable, "-c", "import holdfast_client as h; h.Client().queue('mail').send('x')"], check=True)
    assert (holdfast.client.queue("mail").stats().ready, explicit.stats().ready) == (6, 1)

def test_first(holdfast):
    check(holdfast)

def test_second(holdfast):
    check(holdfast)

def test_afterwards():
    assert connected.stats().ready == 1 and os.environ["HOLDFAST_TLS"] == "1"
"""


def test_the_fixture_redirects_every_client_without_an_address(holdfast, run, tmp_path):
    """The outer fixture plays the real cluster."""
    for name in "mail", "idle":
        holdfast.client.queue(name).create()
    (tmp_path / "test_shop.py").write_text(SHOP_TEST)
    plugin = ["-p", "holdfast_client._pytest_plugin"]
    arguments = ["-m", "pytest", "-q", "-p", "no:cacheprovider", *plugin, tmp_path / "test_shop.py"]
    run(arguments, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1").ends()
    assert holdfast.client.queue("mail").stats().sent == 1


def test_a_server_redirects_without_pytest(monkeypatch):
    monkeypatch.setenv("HOLDFAST_CLUSTER", "127.0.0.1:1")
    with hf.Client() as client, Server() as first, Server() as second:
        client.queue("mail").create()
        assert (first.client.queue("mail").create(), second.client.queue("mail").create()) == (False, True)
    assert os.environ["HOLDFAST_CLUSTER"] == "127.0.0.1:1"


def test_a_strict_drain_raises_unexpected_errors(holdfast, drain):
    def handle(message):
        if message.text() == "reject":
            raise hf.Reject("as planned")
        pytest.fail("a false assertion")

    jobs = holdfast.client.queue("jobs")
    jobs.create(retry_initial=0)
    jobs.send("reject")
    drain(handle, strict=True)
    jobs.send("bug")
    with pytest.raises(pytest.fail.Exception, match="a false assertion"):
        drain(handle, strict=True)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_bundle_drains_with_added_parts_and_its_final_job(holdfast, is_async):
    imports, rows = holdfast.client.queue("imports"), holdfast.client.queue("rows")
    imports.create()
    rows.create()
    bundle, counts = imports.bundle("import"), []
    bundle.open()
    rows.send("folder", bundle=bundle)
    bundle.close("final")

    def added(message):
        return [hf.Outgoing("file", bundle=message.bundle)] if message.text() == "folder" else []

    async def expand(message):
        await message.finish(send=added(message))

    handlers = {"imports": lambda job: counts.append(job.bundle_counts), "rows": lambda m: m.finish(send=added(m))}
    if is_async:
        status = asyncio.run(holdfast.drain_bundle_async(bundle, handlers | {"rows": expand}, strict=True))
    else:
        status = holdfast.drain_bundle(bundle, handlers, strict=True)
    assert (status.state, counts) == (hf.BundleState.FINISHED, [hf.BundleCounts("import", 2, 0, 0)])
    with pytest.raises(TypeError, match="not a name"):
        rows.send("x", bundle="import")
