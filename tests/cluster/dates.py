#!/usr/bin/env python3
"""Dates after the clocks of all nodes were wrong: what "Clocks" in docs/semantics.md promises.

The nodes run under libfaketime, and all clients have the right time.

usage: HOLDFAST_BUILD=build [HOLDFAST_RELEASE=0.7.0] tests/cluster/dates.py [TEST...]
"""

import os
import re
import socket
import subprocess
import sys
import time
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from sites import Site, cluster_ms, now_ms, outcome, rfc3339, rows, tool
from support import BUILD, PATIENCE, api, local_cluster, node_metrics, until

FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
HOUR_MS = 3_600_000
NOISE_MS = 10  # A node learns the clocks of the others through the network.


def set_clocks(hours: int) -> None:
    Path("clock.new").write_text(f"{hours:+}h\n")
    Path("clock.new").replace("clock")


def correct_clocks() -> None:
    set_clocks(0)
    until(lambda: cluster_ms() < now_ms() + HOUR_MS, "the cluster's date is right")


def install(daemons: Path) -> None:
    """Fill ./programs with a daemon whose clock follows the file ./clock."""
    Path("programs").mkdir(exist_ok=True)
    for name in "holdfast", "holdfast-gateway":
        Path("programs", name).unlink(missing_ok=True)
        Path("programs", name).symlink_to(BUILD / name)
    Path("programs/holdfastd").write_text(
        f"#!/bin/sh\nexport LD_PRELOAD='{FAKETIME}' FAKETIME_TIMESTAMP_FILE='{Path('clock').resolve()}'\n"
        f"export FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1\nexec '{daemons}/holdfastd' \"$@\"\n"
    )
    Path("programs/holdfastd").chmod(0o755)


class Ahead(Site):
    def start_ahead(self, nodes: int, daemons: Path = BUILD, hours: int = 8) -> None:
        set_clocks(hours)
        install(daemons)
        self.programs = Path("programs").resolve()
        self.start(nodes=nodes)
        tool("queue create q")

    def expect_on_time(self, dates: dict[str, int]) -> None:
        """A message that is hours late exhausts the test's patience."""
        end = time.monotonic() + PATIENCE
        while dates:
            self.assertLess(time.monotonic(), end, f"these did not come: {dates}")
            for message in rows("receive q --max 10 --wait 5s --ack"):
                self.assertGreaterEqual(now_ms(), dates.pop(message["body"]) - NOISE_MS, message["body"])

    def expect_a_date_and_a_delay(self) -> None:
        date = now_ms() + 1500
        tool("send q date --at", rfc3339(date))
        tool("send q delay --delay 1500ms")
        self.expect_on_time({"date": date, "delay": date})

    def expect_a_calendar(self) -> None:
        """Both firings are at a time of day, and the second is the last before `until`."""
        date = (now_ms() // 1000 + 3) * 1000
        hours = ",".join(sorted({str(time.gmtime(date // 1000 + later).tm_hour) for later in (0, 1)}))
        limits = "--at", rfc3339(date), "--until", rfc3339(date + 1000)
        tool("recur set q calendar calendar --cron", f"* * {hours} * * *", *limits)
        for firing in date, date + 1000:
            until(lambda: rows("receive q --wait 5s --ack"), "the rule fires")
            self.assertGreaterEqual(now_ms(), firing - NOISE_MS)
        self.assertEqual(rows("recur list q")[0]["fired"], 2)


class Corrected(Ahead):
    def test_every_kind_of_date_is_on_time(self):
        self.start_ahead(nodes=3)
        tool("topic create t")
        tool("topic subscribe t q")
        tool("send q rescheduled --delay 1h --key k")
        correct_clocks()
        date = now_ms() + 3000
        tool("send q native --at", rfc3339(date))
        api("send", queue="q", entries=[{"body": "http", "deliver_at": date}])
        tool("schedule reschedule q --key k --at", rfc3339(date))
        tool("publish t timer --route-when-due --at", rfc3339(date))
        tool("recur set q once interval --every 1h --at", rfc3339(date))
        self.expect_on_time(dict.fromkeys(("native", "http", "rescheduled", "timer", "interval"), date))
        tool("recur remove q once")
        tool("cluster status --check")
        self.expect_dates_in_metrics()

    def expect_dates_in_metrics(self) -> None:
        """Prometheus compares them with its own clock."""
        tool("queue create kept retention=1h")
        tool("send kept message")
        tool("cluster backup backup")
        for name, ahead_ms in ("backup_stored_seconds", 0), ('queue_first_deletion_seconds{queue="kept"}', HOUR_MS):
            seconds = max(map(float, re.findall(rf"^holdfast_{name} (.*)", node_metrics(), re.MULTILINE)))
            self.assertAlmostEqual(seconds * 1000, now_ms() + ahead_ms, delta=HOUR_MS, msg=name)

        tool("cluster transfer")
        self.expect_a_calendar()

        sent = now_ms()
        tomorrow = (sent // (24 * HOUR_MS) + 2) * 24 * HOUR_MS
        tool("send q later --key later --at", rfc3339(tomorrow + 1))
        (shown,) = rows("peek q --state scheduled")
        self.assertEqual(shown["next_visible_at"], tomorrow + 1)
        self.assertTrue(sent - HOUR_MS < shown["sent_at"] <= now_ms() + NOISE_MS)
        counted = api("schedule-count", queue="q", bucket=24 * HOUR_MS)
        self.assertEqual(counted["buckets"], [{"start": tomorrow, "count": 1}])
        self.assertIn(f"{rfc3339(tomorrow)[:10]} 00:00:00 UTC", tool("explain q --key later").stdout)
        gaps = re.findall(r"^holdfast_clock_gap_milliseconds (\S+)", node_metrics(), re.MULTILINE)
        self.assertEqual([abs(int(gap)) < HOUR_MS for gap in gaps], [True] * 3)

    def test_a_worker_goes_on_and_a_tube_pauses_for_its_duration(self):
        self.start_ahead(nodes=1)
        command = [BUILD / "holdfast", "worker", "q", "--", "sh", "-c", "echo $HOLDFAST_DELIVERIES"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as worker:
            try:
                for hours in 8, 0, 8, 0:
                    set_clocks(hours)
                    until(lambda hours=hours: round((cluster_ms() - now_ms()) / HOUR_MS) == hours)
                    tool("send q job")
                    until(lambda: rows("stats q")[0]["ready"] + rows("stats q")[0]["leased"] == 0, "the ack")
                    self.assertEqual(worker.stdout.readline(), "1\n")
            finally:
                worker.terminate()
                worker.communicate()

        port = int(os.environ["GATEWAY"].rpartition(":")[2]) + 2
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as beanstalk:
            beanstalk.sendall(b"pause-tube q 3600\r\n")
            self.assertEqual(beanstalk.recv(100), b"PAUSED\r\n")
        self.assertAlmostEqual(rows("queue show q")[0]["paused_until"], now_ms() + HOUR_MS, delta=HOUR_MS / 2)

    def test_the_check_fails_while_the_date_is_behind(self):
        self.start_ahead(nodes=1, hours=0)
        check = [BUILD / "holdfast", "cluster", "status", "--check"]
        until(lambda: subprocess.run(check, capture_output=True).returncode == 0, "the check passes")
        set_clocks(8)
        failed = until(lambda: (done := subprocess.run(check, capture_output=True, text=True)).returncode and done)
        self.assertIn("date behind most clocks", failed.stdout)
        correct_clocks()
        until(lambda: subprocess.run(check, capture_output=True).returncode == 0, "the check passes")

    def test_an_archive_has_dates(self):
        self.start_ahead(nodes=1)
        archiver = self.archiver()
        archiver.catch_up()
        correct_clocks()
        archiver.wait_for(lambda status: status["complete"] < now_ms() + HOUR_MS, "its marks are dates")
        until(lambda: Path("archiver.log").read_text().count("stored a base") == 2, "it takes a base")
        date = now_ms() + HOUR_MS
        tool("send q later --at", rfc3339(date))
        before = cluster_ms()
        entry = api("node-status")["applied"]
        until(lambda: cluster_ms() > before + 1)
        tool("queue delete q --force")
        archiver.catch_up()

        self.assertEqual(outcome("archive", "--until", rfc3339(before))["index"], entry)
        (event,) = rows("archive events archive --since 1h")
        self.assertTrue(before < event["time"] < cluster_ms())
        tool(f"archive recover archive --entry {event['entry']}")
        self.assertEqual(rows("peek q --state scheduled")[0]["next_visible_at"], date)

        archiver.catch_up()
        archiver.stop()
        self.destroy()
        self.rebuild("archive", "--force")
        # This bounds the row outage_after_clocks_were_set_back of tests/known_faults.
        late_ms = rows("peek q --state scheduled")[0]["next_visible_at"] - date
        self.assertTrue(-NOISE_MS <= late_ms <= now_ms() - before, late_ms)
        self.expect_a_date_and_a_delay()


class Outage(Ahead):
    """This is a row of tests/known_faults."""

    def test_a_date_stays_on_time(self) -> None:
        self.start_ahead(nodes=1)
        correct_clocks()
        date = now_ms() + HOUR_MS
        tool("send q later --at", rfc3339(date))
        local_cluster("term", "1")
        until(lambda: now_ms() > date - HOUR_MS + 100 * NOISE_MS, "a second has passed")
        local_cluster("start-node", "1")
        late_ms = rows("peek q --state scheduled")[0]["next_visible_at"] - date
        self.assertLessEqual(late_ms, NOISE_MS, "the outage has made the date late")


class Jumped(Ahead):
    def store_what_ages(self, daemons: Path) -> None:
        self.start_ahead(nodes=1, daemons=daemons, hours=0)
        tool("queue create kept retention=4d retain_acked=1d")
        tool("send kept done --key done")
        tool("receive kept --ack")
        tool("send kept waits")
        tool("send kept urgent --ttl 1h")

    def expect_everything(self) -> None:
        until(lambda: rows("stats kept")[0]["parked"] == 1, "the message with a ttl is parked")
        stats = rows("stats kept")[0]
        self.assertEqual((stats["ready"], stats["acked"], stats["expired"]), (1, 1, 0))
        self.assertEqual(rows("job status kept --key done")[0]["state"], "done")
        self.assertEqual([message["body"] for message in rows("receive kept --max 10")], ["waits"])

    def test_a_start_with_a_wrong_clock_deletes_nothing(self) -> None:
        self.store_what_ages(BUILD)
        local_cluster("term", "1")
        set_clocks(10 * 24)
        local_cluster("start-node", "1")
        self.expect_everything()

    def test_no_retry_is_advised_for_a_message_that_an_outage_has_expired(self) -> None:
        self.start_ahead(nodes=1, hours=0)
        expired = rows("send q urgent --ttl 1h")[0]["id"]
        local_cluster("term", "1")
        set_clocks(2)
        local_cluster("start-node", "1")
        until(lambda: rows("stats q")[0]["parked"] == 1, "the message is parked")
        for line in "explain q", f"explain q {expired}":
            advice = tool(line).stdout
            self.assertIn("cannot be retried", advice)
            self.assertNotIn("failed retry", advice)
        self.assertIn("it has expired", tool("failed retry q", expired, code=1).stderr)
        self.assertIn("the ttl has ended", tool("kick q --count 1", code=1).stderr)
        # The error alone does not decide, because a consumer can give the same one.
        rejected = rows("send q rejected --ttl 1h")[0]["id"]
        tool("reject q", rows("receive q")[0]["receipt"], "--reason", "expired")
        self.assertIn(f"failed retry q {rejected}", tool("explain q", rejected).stdout)
        tool("failed retry q", rejected)

    def test_an_archive_outlasts_two_jumps(self) -> None:
        self.store_what_ages(BUILD)
        archiver = self.archiver()
        archiver.catch_up()
        before = cluster_ms()
        tool("queue purge kept")
        for jump in 1, 2:
            local_cluster("term", "1")
            set_clocks(jump * 10 * 24)
            local_cluster("start-node", "1")
            archiver.wait_for(lambda status, jump=jump: status["bases"] > jump, "it takes a base")
        correct_clocks()
        archiver.catch_up()
        archiver.stop()
        self.archiver().catch_up()  # A start prunes at once.
        tool("archive recover archive --queue kept --until", rfc3339(before))
        self.assertEqual([message["body"] for message in rows("peek kept")], ["waits", "urgent"])

    def test_a_month_old_backup_has_all_its_messages(self) -> None:
        release = os.environ.get("HOLDFAST_RELEASE")
        self.store_what_ages(BUILD / "released" / release if release else BUILD)
        tool("cluster backup backup")
        self.destroy()
        set_clocks(31 * 24)
        install(BUILD)
        self.rebuild("backup", "--force")
        self.expect_everything()


class Behind(Ahead):
    """The clocks fall 400 days behind, and are corrected while the nodes are stopped."""

    def restart(self, hours: int, daemons: Path) -> None:
        for node in self.nodes:
            local_cluster("term", str(node))
        set_clocks(hours)
        install(daemons)
        local_cluster("start")

    def expect_everything(self) -> None:
        self.assertTrue(rows("send kept repeat --dedup-id once")[0]["duplicate"])
        self.expect_a_date_and_a_delay()
        stats = rows("stats kept")[0]
        self.assertEqual((stats["ready"], stats["scheduled"], stats["expired"]), (1, 1, 0))

    def test_a_cluster_and_its_backup_lose_nothing(self):
        release = os.environ.get("HOLDFAST_RELEASE")
        daemons = BUILD / "released" / release if release else BUILD
        self.start_ahead(nodes=3, daemons=daemons, hours=0)
        tool("queue create kept retention=4d dedup_window=1d")
        tool("send kept first --dedup-id once")
        tool("send kept later --delay 3h")
        self.restart(-400 * 24, daemons)
        tool("queue create under-wrong-clocks")
        tool("cluster backup backup")
        self.restart(0, BUILD)
        self.expect_everything()
        self.destroy()
        self.rebuild("backup", "--force")
        self.expect_everything()


class Released(Ahead):
    def test_a_cluster_and_a_backup_of_the_release_get_right(self):
        self.start_ahead(nodes=3, daemons=BUILD / "released" / os.environ["HOLDFAST_RELEASE"])
        set_clocks(0)
        tool("send q kept --delay 1h")
        tool("cluster backup backup")
        install(BUILD)
        local_cluster("stop")
        local_cluster("start")
        self.expect_recovery()
        self.destroy()
        self.rebuild("backup", "--force")
        self.regrow()
        self.expect_recovery()

    def expect_recovery(self) -> None:
        self.expect_a_date_and_a_delay()
        until(lambda: "far ahead" not in tool("cluster status").stdout, "the offset is logged")
        tool("cluster status --check")
        self.expect_a_calendar()
        (kept,) = rows("peek q --state scheduled")
        self.assertAlmostEqual(kept["next_visible_at"], now_ms() + HOUR_MS, delta=HOUR_MS / 2)


if __name__ == "__main__":
    unittest.main()
