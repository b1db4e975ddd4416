"""Bundles: parts join them, and a final job runs once when all parts have ended."""

from typing import Any

from cases.login import PASSWORD, node_with_logins
from context import Context, case
from driver import Driver, body_of, message
from proxy import CUT
from support import PATIENCE, until

HOUR = 3_600_000


def bundle(t: Context, client: Driver, action: str, name: str = "import", **arguments: object) -> dict[str, Any]:
    return client.do("bundle", action=action, queue=t.queue, name=name, **arguments)


def part(t: Context, body: str, name: str = "import") -> dict[str, Any]:
    return message(body, bundle=[t.queue, name])


def expect_status(t: Context, client: Driver, state: str, **counts: int) -> None:
    four = [counts.get(name, 0) for name in ("pending", "succeeded", "dead", "removed")]
    status = bundle(t, client, "status")
    assert status == {"name": "import", "state": state, "counts": [sum(four), *four]}, status


def expect_final_job(t: Context, client: Driver, succeeded: int, dead: int = 0) -> dict[str, Any]:
    [final] = client.do("receive", queue=t.queue, max=10, wait_ms=0)["messages"]
    assert body_of(final) == "final" and "bundle" not in final, final
    assert ["bundle_succeeded", "int", str(succeeded)] in final["attributes"], final
    if "c" in t.lacks:  # The C library has only the attributes.
        assert final["bundle_counts"] == ["import", succeeded, dead, 0], final
    return final


@case()
def final_job_runs_once_after_all_parts(t: Context) -> None:
    """Parts join in every way, the reply to the close is lost, and a caller waits from before the final job exists."""
    rows, client = t.create("-rows", max_failures=1), t.driver()
    t.create(keep_finished=HOUR)
    assert [bundle(t, client, "open")["created"] for _ in range(2)] == [True, False]
    client.do("send", queue=rows, message=part(t, "single"))
    client.do("batch", queue=rows, messages=[part(t, "good"), part(t, "bad")])
    lost = t.network.once(lambda p: p.is_reply("BUNDLE_CLOSE"), CUT)
    bundle(t, client, "close", message=message("final"))
    assert lost.is_set()
    waiter = t.driver()
    asked = t.network.once(lambda p: p.is_request("JOB_WAIT") and p.frame.fields.get("wait") != 0, None)
    waiting = waiter.start("wait", queue=t.queue, key="import", timeout_ms=HOUR)
    assert asked.wait(PATIENCE)

    [single] = client.do("receive", queue=rows, max=1, wait_ms=0)["messages"]
    assert single["bundle"] == [t.queue, "import"], single
    client.do("tx", queue=rows, receipt=single["receipt"], to=rows, message=part(t, "added"))
    expect_status(t, client, "closed", pending=3, succeeded=1)
    client.start("work", queue=rows, concurrency=1)
    for received in (client.begun() for _ in range(3)):
        assert received["bundle"] == [t.queue, "import"], received
        client.finish(received, "error" if body_of(received) == "bad" else "ack", reason="bad row")
    t.sibling("-rows").await_stats(acked_total=3, parked=1)
    expect_status(t, client, "closed", succeeded=3, dead=1)
    [(_, queue, is_dead)] = bundle(t, client, "parts", limit=10)["parts"]
    assert (queue, is_dead) == (rows, True)
    t.expect_stats(ready=0)

    t.cluster.call("KICK", queue=rows, limit=1)
    client.finish(client.begun())
    t.await_stats(ready=1)
    expect_status(t, client, "finished", succeeded=4)
    final = expect_final_job(t, client, succeeded=4)
    client.do("ack", queue=t.queue, receipt=final["receipt"])
    job = waiter.result(waiting)
    assert (job["id"], job["state"]) == (final["id"], "done"), job
    assert client.error("send", queue=rows, message=part(t, "late"))["status"] == "BundleEnded"
    assert client.error("bundle", action="cancel", queue=t.queue, name="import")["status"] == "BundleEnded"


@case("forward")
def handler_adds_a_part_with_its_ack(t: Context) -> None:
    """The first part is the only one, so its ack alone would finish the bundle."""
    rows, client = t.create("-rows"), t.driver()
    t.create()
    bundle(t, client, "open", on_dead="continue")
    client.do("send", queue=rows, message=part(t, "folder"))
    bundle(t, client, "close", message=message("final"))
    client.start("work", queue=rows, concurrency=1)
    client.finish(client.begun(), "forward", to=rows, message=part(t, "file"))
    added = client.begun()
    expect_status(t, client, "closed", pending=1, succeeded=1)
    client.finish(added, "reject", reason="bad file")
    t.await_stats(ready=1)
    expect_final_job(t, client, succeeded=1, dead=1)


@case()
def release_sends_a_final_job_that_a_removed_part_holds_back(t: Context) -> None:
    t.create()
    client = t.driver()
    bundle(t, client, "open", on_dead="require_success")
    client.do("send", queue=t.queue, message=part(t, "removed") | {"key": "row"})
    bundle(t, client, "close", message=message("final"))
    client.do("cancel", queue=t.queue, key="row", include_ready=True)
    expect_status(t, client, "closed", removed=1)
    bundle(t, client, "release")
    until(lambda: t.bodies() == ["final"], "the final job")


@case()
def cancel_of_a_bundle_reaches_its_running_part(t: Context) -> None:
    t.create()
    client = t.worker()
    bundle(t, client, "open")
    client.do("batch", queue=t.queue, messages=[part(t, "running"), part(t, "ready")])
    running = client.begun()
    bundle(t, client, "cancel")
    event = client.next("cancelled")
    assert (event["receipt"], event["cause"]) == (running["receipt"], "cancelled"), event
    t.await_stats(ready=0, leased=0)
    expect_status(t, client, "cancelled", removed=2)
    assert client.error("bundle", action="close", queue=t.queue, name="import")["status"] == "BundleEnded"


@case()
def bundles_are_listed_in_every_state(t: Context) -> None:
    def listed(after: str, limit: int) -> list[tuple[str, str]]:
        return [(each["name"], each["state"]) for each in bundle(t, client, "list", after, limit=limit)["bundles"]]

    t.create()
    client = t.driver()
    assert client.error("bundle", action="status", queue=t.queue, name="a")["status"] == "NotFound"
    assert client.error("send", queue=t.queue, message=part(t, "early", "a"))["status"] == "NotFound"
    bundle(t, client, "open", "a", close_within_ms=1000)
    bundle(t, client, "open", "b")
    bundle(t, client, "open", "c")
    bundle(t, client, "close", "b")
    until(lambda: listed("", 2) == [("a", "abandoned"), ("b", "finished")], "the end of the first bundle")
    assert listed("b", 2) == [("c", "open")]
    t.expect_stats(sent=0)


@case("mixed batch")
def a_forbidden_bundle_spoils_no_other_send(t: Context) -> None:
    """Concurrent sends share a request as these do."""
    node_with_logins(t)
    theirs = t.sibling("-theirs")
    t.cluster.call("BUNDLE_OPEN", queue=theirs.create(), bundle="import")
    client = t.driver(USER="ann", PASSWORD=PASSWORD)
    plain, denied = client.do("batch", queue=t.queue, messages=[message("plain"), part(theirs, "part")])["results"]
    assert "id" in plain and denied["error"]["status"] == "AccessDenied", (plain, denied)
    assert t.bodies() == ["plain"]
