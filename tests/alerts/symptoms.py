"""Causes each symptom of the table in docs/operations/monitoring.md, and then removes its cause. Start it with `run`."""

import http.server
import json
import os
import shutil
import subprocess
import threading
import time
import unittest
from collections.abc import Callable
from pathlib import Path

import wire
from bugs_cluster import BUGGY, BY_HAND, CORRECTED, Node, cli
from scene import HOUR, MINUTE, Scene, holdfast
from support import BUILD, api, until

NODE_DOWN = ("HoldfastNodeSilent", "HoldfastNoNodeMayFail")


def shell(line: str) -> None:
    subprocess.run(line, shell=True, check=True, capture_output=True)


class Jobs(Scene):
    def test_every_job_fails(self) -> None:
        holdfast("queue set mail retry=fixed retry_initial=200ms", "send mail --lines", stdin="1\n2\n3\n")
        self.spawn("worker mail -- test -e repaired")
        self.await_sample("holdfast_queue_failed_total")
        self.watch(12 * MINUTE, 8)
        self.fires("HoldfastJobsFailing", queue="mail")
        Path("repaired").touch()
        self.await_sample("holdfast_queue_acked_total", lambda acks: acks == 3)
        self.ends_quietly()

    def test_every_job_is_acked_as_failed(self) -> None:
        def run_job(**ack: str) -> None:
            holdfast("send mail job")
            (message,) = api("receive", queues=["mail"], wait="20s")["messages"]
            api("settle", queue="mail", kind="ack", entries=[{"receipt": message["receipt"], **ack}])

        repair = self.repeat(lambda: run_job(means="failed"), 0.2)
        self.await_sample("holdfast_queue_acks_failed_total", lambda acks: acks >= 3)
        self.watch(12 * MINUTE, 8)
        self.fires("HoldfastJobsFailing", queue="mail")
        repair()
        run_job(means="unreported")
        run_job()
        self.await_sample("holdfast_queue_acks_done_total", lambda acks: acks == 2)
        self.ends_quietly()

    def test_one_job_hangs_under_a_renewed_lease_while_others_succeed(self) -> None:
        Path("job").write_text('[ "$(cat)" != hang ] || until [ -e repaired ]; do sleep 0.2; done\n')
        holdfast("queue set mail lease=3s", "send mail hang")
        self.spawn("worker mail --concurrency 4 -- sh job")
        self.await_sample('holdfast_queue_messages{.*"leased"')
        self.repeat(lambda: self.send(self.production), 0.2)
        self.watch(20 * MINUTE, 5)
        self.is_silent("HoldfastJobHangs")
        self.watch(20 * MINUTE, 5)
        self.fires("HoldfastJobHangs", queue="mail")
        Path("repaired").touch()
        self.await_sample("holdfast_queue_oldest_lease_seconds", lambda age: age == 0)
        self.ends_quietly(5 * MINUTE)

    def test_a_job_is_given_up(self) -> None:
        holdfast("queue create dead", "queue set mail max_failures=1 dead_letter=dead", "send mail job")
        holdfast("worker mail --until-empty -- false")
        self.watch(2 * MINUTE, 1)
        self.fires("HoldfastDeadLetters", queue="mail")
        self.ends_quietly(25 * MINUTE, 3)

    def test_nobody_consumes_a_queue(self) -> None:
        holdfast("send mail job")
        self.watch(8 * MINUTE, 2)
        self.fires("HoldfastNoConsumer", queue="mail")
        holdfast("receive mail --ack")
        self.ends_quietly()

    def test_the_workers_are_too_slow(self) -> None:
        holdfast("send mail --lines", stdin="job\n" * 100)
        self.spawn("worker mail -- sleep 0.3")
        self.await_sample("holdfast_queue_acked_total")
        self.watch(25 * MINUTE, 8)
        self.fires("HoldfastBacklogAging", queue="mail")
        holdfast("worker mail --until-empty --concurrency 8 -- true")
        self.await_sample("holdfast_queue_acked_total", lambda acks: acks == 100)
        self.ends_quietly()

    def test_retention_is_about_to_delete_a_message(self) -> None:
        holdfast("queue set mail retention=60s", "send mail job")
        self.watch(MINUTE, 1)
        self.is_silent("HoldfastUnreadIsDeleted")
        self.await_sample("holdfast_queue_first_deletion_seconds", lambda date: 0 < date < time.time() + 14)
        self.watch(MINUTE, 1)
        self.fires("HoldfastUnreadIsDeleted", queue="mail")
        holdfast("receive mail --ack")
        self.ends_quietly()

    def test_a_bundle_is_abandoned(self) -> None:
        holdfast("bundle open mail news --close-within 1s")
        self.await_sample("holdfast_queue_bundles_stuck")
        self.watch(7 * MINUTE, 1)
        self.fires("HoldfastBundleStuck", queue="mail")
        holdfast("bundle cancel mail news")
        self.ends_quietly()

    def test_a_prepared_message_stays_undecided(self) -> None:
        holdfast("topic create orders", "topic set orders --check-after 1s --check-interval 1s --check-max 1")
        holdfast("publish orders order --prepare")
        message = holdfast("topic check orders --wait 1m").split()[0]
        self.await_sample('holdfast_topic_messages{.*"parked"')
        self.watch(MINUTE, 1)
        self.fires("HoldfastUndecided", topic="orders")
        holdfast(f"topic rollback orders {message}")
        self.ends_quietly()

    def test_a_budget_is_nearly_used(self) -> None:
        holdfast("policy set shop/* --max-total-bytes 4MiB", "queue create shop/mail")
        holdfast("send shop/mail --lines --delay 1h", stdin=("x" * 100_000 + "\n") * 35)
        self.watch(4 * MINUTE, 1)
        self.fires("HoldfastBudgetNearlyUsed", pattern="shop/*")
        holdfast("policy set shop/* --max-total-bytes 40MiB")
        self.ends_quietly()

    def test_more_queues_have_a_backlog_than_metrics_cover(self) -> None:
        self.recording.step = 60
        # One node has thousands of series, and three would only make the evaluation slower.
        for node in self.production.nodes[1:]:
            del self.recording.targets[f"http://{node.http_address}"]
        names = [f"q{number}" for number in range(510)]
        Path("queues.json").write_text(json.dumps({"queues": [{"name": name} for name in names]}))
        holdfast("apply queues.json")
        for name in names:
            self.assertIn("results", api("send", queue=name, entries=[{"body": "job"}]))
        self.watch(7 * MINUTE, 1)
        self.fires("HoldfastQueuesOmitted")
        self.may_fire("HoldfastNoConsumer", "HoldfastNodeNotScraped")
        for name in names:
            api("queue-delete", queue=name, force=True)
        self.recording.targets |= {f"http://{node.http_address}": "production" for node in self.production.nodes}
        self.ends_quietly()

    def test_a_queue_is_frozen(self) -> None:
        holdfast("queue freeze mail")
        self.watch(MINUTE, 1)
        self.fires("HoldfastFrozen")
        holdfast("queue thaw mail")
        self.ends_quietly()


class Stalls(Scene):
    """Work cannot get in, or does not get done although workers run."""

    def work(self, settle: Callable[[str], dict[str, object]]) -> Callable[[], None]:
        """Settle each job as the function says for its body. Returns a function that stops the worker."""

        def run() -> None:
            for message in api("receive", queues=["mail"], max=10).get("messages", []):
                entry = {"receipt": message["receipt"], **settle(message["body"])}
                api("settle", queue="mail", kind=entry.pop("kind"), entries=[entry])

        return self.repeat(run, 0.1)

    def test_the_only_gateway_dies(self) -> None:
        address = self.production.gateway.address
        self.stop_gateway(self.production)
        self.watch(7 * MINUTE, 1)
        self.fires("HoldfastGatewayDown", instance=address)
        self.start_gateway(self.production)
        self.ends_quietly()

    def test_the_token_of_a_producer_has_expired(self) -> None:
        os.environ["HOLDFAST_TOKEN"] = Path("secret").read_text()
        logins = {"HOLDFASTD_AUTH": "yes", "HOLDFASTD_ROOT_TOKEN_FILE": os.path.abspath("secret")}
        self.restart(self.production.nodes, HOLDFASTD_SECRET="of-the-peers", **logins)
        self.may_fire("HoldfastNoLeader", *NODE_DOWN)
        self.await_health()
        holdfast("user create shop --no-password", "user grant shop mail send")
        self.spawn("worker mail -- true")
        Path("token").write_text(holdfast("user token shop web-1 --expires-in 2s"))
        repair = self.repeat(lambda: cli("--token-file token send mail job"), 0.1)
        self.await_sample("holdfast_rejected_logins_total")
        self.watch(20 * MINUTE, 15)
        self.fires("HoldfastLoginsRejected", user="shop", credential="token:web-1", cause="expired")
        repair()
        self.ends_quietly(7 * MINUTE)

    def test_a_queue_is_full(self) -> None:
        holdfast("queue set mail max_messages=3")
        self.spawn("worker mail -- sleep 0.5")
        self.repeat(lambda: self.send(self.production), 0.1)
        self.await_sample("holdfast_rejected_messages_total")
        self.watch(20 * MINUTE, 15)
        self.fires("HoldfastMessagesRejected", queue="mail", cause="QueueFull")
        holdfast("queue set mail max_messages=100000")
        self.spawn("worker mail --concurrency 8 -- true")
        self.ends_quietly(7 * MINUTE, 5)

    def test_a_pause_is_forgotten(self) -> None:
        self.start_load()
        holdfast("queue pause mail --mode both")
        self.await_sample("holdfast_rejected_messages_total")
        self.watch(20 * MINUTE, 15)
        self.fires("HoldfastMessagesRejected", queue="mail", cause="Paused")
        holdfast("queue resume mail")
        self.ends_quietly(7 * MINUTE, 5)

    def test_a_pause_of_the_deliveries_is_forgotten(self) -> None:
        self.recording.step = 60
        holdfast("queue pause mail", "send mail job")
        self.watch(65 * MINUTE, 3)
        self.fires("HoldfastQueuePaused", queue="mail")
        holdfast("queue resume mail", "receive mail --ack")
        self.ends_quietly()

    def test_nine_of_ten_jobs_always_fail(self) -> None:
        # A retry keeps its position, so it is as old as its send while it waits for the busy worker.
        self.may_fire("HoldfastBacklogAging")
        self.repeat(lambda: holdfast("send mail --lines", stdin="good\n" + "bad\n" * 9), 0.5)
        stop_worker = self.work(lambda body: {"kind": "ack" if body == "good" else "fail"})
        self.await_sample("holdfast_queue_retrying", lambda jobs: jobs >= 10)
        self.watch(20 * MINUTE, 15)
        self.fires("HoldfastRetriesPileUp", queue="mail", cause="failures")
        stop_worker()
        self.work(lambda _: {"kind": "ack"})
        self.ends_quietly(20 * MINUTE, 15)

    def test_a_handler_always_postpones_its_job(self) -> None:
        holdfast("send mail --lines", stdin="job\n" * 20)
        stop_worker = self.work(lambda _: {"kind": "release", "delay": "1s"})
        self.await_sample("holdfast_queue_postponed", lambda jobs: jobs >= 10)
        self.watch(20 * MINUTE, 15)
        self.fires("HoldfastRetriesPileUp", queue="mail", cause="postponements")
        stop_worker()
        self.work(lambda _: {"kind": "ack"})
        self.await_sample("holdfast_queue_acked_total", lambda acks: acks == 20)
        self.ends_quietly(7 * MINUTE)


class Push(Scene):
    status = 200

    def setUp(self) -> None:
        super().setUp()
        self.port = self.first_port + 30

    def push(self) -> None:
        holdfast(f"push set mail http://127.0.0.1:{self.port}/ unsigned=true --wait 0")

    def serve(self) -> None:
        case = self

        class Endpoint(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response(case.status)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", self.port), Endpoint))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)

    def await_delivery(self) -> None:
        self.await_sample("holdfast_queue_acked_total")
        self.await_sample("holdfast_push_target_state", lambda state: state == 1)

    def test_no_gateway_runs(self) -> None:
        self.serve()
        self.stop_gateway(self.production)
        self.push()
        holdfast("send mail job")
        self.watch(4 * MINUTE, 1)
        self.fires("HoldfastPushNoGateway", queue="mail")
        self.may_fire("HoldfastGatewayDown")
        self.start_gateway(self.production)
        self.await_delivery()
        self.ends_quietly()

    def test_the_endpoint_is_down(self) -> None:
        self.push()
        holdfast("send mail job")
        self.await_sample("holdfast_push_target_state", lambda state: state == 5)
        self.watch(4 * MINUTE, 2)
        self.fires("HoldfastPushUnreachable", queue="mail")
        self.serve()
        self.await_delivery()
        self.ends_quietly()

    def test_the_endpoint_fails(self) -> None:
        self.status = 503
        self.serve()
        self.push()
        holdfast("send mail --lines", stdin="job\n" * 20)
        self.await_sample("holdfast_push_target_state", lambda state: state == 2)
        self.watch(12 * MINUTE, 4)
        self.fires("HoldfastPushHeld", queue="mail")
        self.may_fire("HoldfastJobsFailing")
        self.status = 200
        holdfast("push resume mail")
        self.await_delivery()
        self.ends_quietly()

    def test_the_target_is_stopped(self) -> None:
        self.serve()
        self.push()
        holdfast("push stop mail", "send mail job")
        self.await_sample("holdfast_push_target_state", lambda state: state == 4)
        self.watch(MINUTE, 1)
        self.fires("HoldfastPushStopped", queue="mail")
        holdfast("push resume mail")
        self.await_delivery()
        self.ends_quietly()


class Nodes(Scene):
    def test_one_node_dies_and_then_the_others(self) -> None:
        nodes = self.production.nodes
        self.production.kill(nodes[2:])
        self.await_sample("holdfast_members_unreachable")
        self.leader()
        self.watch(6 * MINUTE, 2)
        self.fires("HoldfastNodeSilent")
        self.fires("HoldfastNoNodeMayFail")
        self.is_silent("HoldfastNoLeader")
        self.production.kill(nodes[1:2])
        self.await_sample("holdfast_leader_id", lambda leader: leader == 0)
        self.watch(MINUTE, 2)
        self.fires("HoldfastNoLeader")
        self.production.kill(nodes[:1])
        self.watch(10 * MINUTE, 1)
        self.fires("HoldfastNoLeader")
        self.production.start(nodes)
        self.await_health()
        self.ends_quietly()

    def test_clients_that_are_not_relayed_cannot_reach_the_leader(self) -> None:
        """The CLI and the gateway would be relayed by a follower. The rule reads a rate, so this runs in real time."""
        leader, follower = self.leader(), self.follower()
        self.stop_gateway(self.production)
        host, port = leader.address.split(":")
        shell(f"iptables -A INPUT -p tcp -d {host} --dport {port} -j DROP")
        self.addCleanup(shell, "iptables -F INPUT")
        end_client = self.repeat(lambda: wire.call((follower.address.split(":")[0], int(port)), "NODE_STATUS"), 1)
        self.watch(90, 90)
        self.fires("HoldfastLeaderUnreachable", instance=leader.http_address)
        shell("iptables -F INPUT")
        end_client()
        self.start_gateway(self.production)
        self.await_health()
        self.ends_quietly()

    def test_two_nodes_are_restored_as_two_clusters(self) -> None:
        holdfast("cluster backup backup")
        self.production.kill(self.production.nodes)
        first, *twins = self.production.nodes
        for node in self.production.nodes:
            shutil.rmtree(node.data)
        for node in twins:
            shell(f"{CORRECTED} --restore backup --data {node.data}")
            self.production.start([node])
            self.production.await_ready()
            self.production.kill([node])
        self.production.start(twins)
        self.await_sample("holdfast_foreign_peers")
        self.watch(2 * MINUTE, 2)
        self.fires("HoldfastTwoClusters")
        self.may_fire("HoldfastNoLeader", "HoldfastClustersShareJob", *NODE_DOWN)
        self.production.kill(twins[1:])
        shutil.rmtree(twins[1].data)
        for node in first, twins[1]:
            self.production.start([node])
            until(lambda node=node: cli(f"cluster add {node.number}").returncode == 0, "a new member", interval=0.5)
        self.await_sample(f'holdfast_foreign_peers{{.*"{twins[0].http_address}"', lambda peers: not peers)
        self.await_health()
        self.ends_quietly()

    def test_a_bug_halts_all_nodes(self) -> None:
        self.production.flags += BY_HAND
        self.restart(self.production.nodes, BUGGY, HOLDFAST_BUG="crash SEND place_put mail 99")
        holdfast("queue create armed")
        cli("send mail fatal --timeout 3s")
        self.production.await_halt()
        self.watch(MINUTE, 1)
        self.fires("HoldfastNodeHalted")
        self.may_fire("HoldfastNoLeader", *NODE_DOWN)
        self.restart(self.production.nodes)
        holdfast("queue purge mail")
        self.await_health()
        self.ends_quietly()

    def test_a_bug_in_a_read_ends_a_node(self) -> None:
        node = self.follower()
        self.restart([node], BUGGY, HOLDFAST_BUG="assertion NONE status_read mail 1")
        holdfast("queue create armed", f"cluster transfer {node.number}")
        until(lambda: cli("job status mail --key k --timeout 1s") and node.has_failed(), "the failure")
        self.await_sample("holdfast_quarantined")
        self.await_sample("holdfast_leader{")
        self.production.await_ready()
        self.watch(7 * MINUTE, 2)
        self.fires("HoldfastQuarantine", instance=node.http_address)
        self.may_fire(*NODE_DOWN)
        self.restart([node])
        self.await_health()
        self.ends_quietly()

    def test_no_node_has_a_sound_copy_of_a_message(self) -> None:
        body = os.urandom(100).hex()
        holdfast(f"send mail {body} --key damaged", "cluster digest")
        self.production.kill(self.production.nodes, gracefully=True)
        for node in self.production.nodes:
            for file in node.data.rglob("data.mdb"):
                file.write_bytes(file.read_bytes().replace(body.encode(), b"x" * len(body)))
        self.production.start(self.production.nodes)
        self.production.await_ready()
        self.spawn("worker mail -- true")
        until(lambda: "no node has a sound copy" in cli("cluster status").stdout, "the loss", interval=0.5)
        self.watch(7 * MINUTE, 2)
        self.fires("HoldfastNodeProblem")
        self.may_fire("HoldfastDeadLetters", "HoldfastNoLeader", *NODE_DOWN)
        holdfast("job cancel mail --key damaged")
        self.await_health()
        self.ends_quietly(11 * MINUTE)

    def test_a_clock_is_wrong(self) -> None:
        node = self.follower()
        library = str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")))
        self.restart([node], LD_PRELOAD=library, FAKETIME="+30s", FAKETIME_DONT_FAKE_MONOTONIC="1")
        self.await_health()
        self.watch(7 * MINUTE, 2)
        self.fires("HoldfastClockWrong", instance=node.http_address)
        self.may_fire("HoldfastNodeSilent")
        self.restart([node])
        self.await_health()
        self.ends_quietly()

    def test_a_node_is_not_scraped(self) -> None:
        url = f"http://{self.leader().http_address}"
        del self.recording.targets[url]
        self.watch(7 * MINUTE, 1)
        self.fires("HoldfastNodeNotScraped")
        self.recording.targets[url] = "production"
        self.ends_quietly()

    def test_a_third_cluster_shares_the_job(self) -> None:
        third = self.start_cluster("third", self.first_port + 20, size=1)
        third.await_ready()
        url = f"http://{third.nodes[0].http_address}"
        self.recording.targets[url] = "production"
        self.watch(2 * MINUTE, 1)
        self.fires("HoldfastClustersShareJob")
        self.recording.targets[url] = "third"
        self.ends_quietly()


class Disks(Scene):
    def intercept_syncs(self, nodes: list[Node]) -> None:
        self.restart(nodes, BUILD / "slow_sync", SLOW_SYNC_PROGRAM=str(CORRECTED), SLOW_SYNC_DIR=os.getcwd())
        self.may_fire("HoldfastNodeSilent")
        self.await_health()

    def delay_syncs(self, nodes: list[Node], ms: int) -> None:
        for node in nodes:
            Path(f"sync-delay.{node.process.pid}").write_text(str(ms))

    def await_condition(self, node: Node, state: str) -> None:
        self.await_sample(f'holdfast_member_condition{{.*member="{node.number}",state="{state}"')

    def test_one_disk_is_slow_and_then_hangs(self) -> None:
        node = self.follower()
        self.intercept_syncs([node])
        self.start_load()
        self.delay_syncs([node], 500)
        self.await_condition(node, "slow")
        self.watch(MINUTE, 2)
        self.fires("HoldfastNodeSlow", member=node.number, cause="sync")
        self.delay_syncs([node], 10**9)
        self.await_condition(node, "stuck")
        self.watch(MINUTE, 2)
        self.fires("HoldfastNodeStuck", member=node.number, cause="sync")
        self.may_fire("HoldfastNoNodeMayFail")
        self.delay_syncs([node], 0)
        until(lambda: " is s" not in cli("cluster status").stdout, "no node is slow or stuck", interval=0.5)
        self.await_health()
        self.ends_quietly()

    def test_all_disks_are_slow(self) -> None:
        nodes = self.production.nodes
        self.intercept_syncs(nodes)
        self.start_load()
        self.delay_syncs(nodes, 300)
        self.watch(8 * MINUTE, 8)
        self.fires("HoldfastCommitsSlow")
        self.may_fire("HoldfastNodeSlow")
        self.delay_syncs(nodes, 0)
        self.ends_quietly(10 * MINUTE, 15)

    def test_scheduled_messages_are_late(self) -> None:
        nodes = self.production.nodes
        self.intercept_syncs(nodes)
        self.spawn("worker mail -- true")
        holdfast("send mail job --delay 3s")
        self.delay_syncs(nodes, 10**9)
        self.await_sample("holdfast_overdue_milliseconds", lambda ms: ms > 1000)
        self.watch(MINUTE, 1)
        self.fires("HoldfastMessagesLate")
        self.may_fire("HoldfastNodeSlow", "HoldfastNodeStuck")
        self.delay_syncs(nodes, 0)
        self.await_sample("holdfast_queue_acked_total")
        self.await_health()
        self.ends_quietly(10 * MINUTE, 15)

    def test_a_node_does_not_catch_up(self) -> None:
        node = self.follower()
        self.production.kill([node], gracefully=True)
        holdfast("send mail --lines --delay 1h", stdin=("x" * 100_000 + "\n") * 300)
        node.program = BUILD / "slow_sync"
        node.environment = {"SLOW_SYNC_PROGRAM": str(CORRECTED), "SLOW_SYNC_DIR": os.getcwd()}
        self.production.start([node])
        self.delay_syncs([node], 1500)
        self.await_condition(node, "catching_up")
        self.watch(90, 1)
        self.fires("HoldfastNodeBehind", member=node.number)
        self.may_fire("HoldfastNodeSlow", *NODE_DOWN)
        self.delay_syncs([node], 0)
        self.await_health()
        self.ends_quietly(10 * MINUTE, 15)

    def test_a_disk_fills_up(self) -> None:
        node = self.follower()
        self.production.kill([node], gracefully=True)
        shell(f"mv {node.data} saved && mkdir {node.data} && mount -t tmpfs -o size=900m tmpfs {node.data}")
        self.addCleanup(shell, f"umount --lazy {node.data}")
        shell(f"cp -a saved/. {node.data}")
        self.production.start([node])
        self.await_health()
        self.watch(MINUTE, 1)
        self.fires("HoldfastDiskNearlyFull", instance=node.http_address)
        self.is_silent("HoldfastSendsRefused")
        shell(f"mount -o remount,size=200m {node.data}")
        self.await_sample("holdfast_disk_low")
        self.watch(MINUTE, 1)
        self.fires("HoldfastSendsRefused", instance=node.http_address)
        self.may_fire("HoldfastNodeSilent")
        shell(f"mount -o remount,size=4g {node.data}")
        self.await_sample(f'holdfast_disk_low{{.*"{node.http_address}"', lambda low: not low)
        self.ends_quietly()


class Upkeep(Scene):
    def issue_certificate(self, name: str, days: int) -> None:
        shell(
            f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days {days} -subj /CN=test "
            f"-keyout {name}.key -out {name}.crt"
        )

    def test_certificates_expire_and_their_renewal_goes_wrong(self) -> None:
        node, address = self.follower(), self.production.gateway.address
        for name in "node", "gateway":
            self.issue_certificate(name, 3)
        self.restart([node], HOLDFASTD_TLS_CERT="node.crt", HOLDFASTD_TLS_KEY="node.key")
        self.may_fire("HoldfastNodeSilent")
        self.watch(MINUTE, 1)
        self.fires("HoldfastCertificateExpires", instance=node.http_address)
        self.issue_certificate("node", 90)
        self.await_sample("holdfast_tls_certificate_expires", lambda date: date > time.time() + 80 * 24 * HOUR)

        self.start_gateway(self.production, "--tls-cert", "gateway.crt", "--tls-key", "gateway.key")
        self.recording.targets[f"https://{address}"] = self.recording.targets.pop(f"http://{address}")
        self.watch(MINUTE, 1)
        self.fires("HoldfastCertificateExpires", instance=address)
        Path("gateway.crt").write_text("no certificate")
        self.await_sample("holdfast_gateway_tls_reload_failed")
        self.watch(3 * MINUTE, 1)
        self.fires("HoldfastCertificateRejected", instance=address)
        self.issue_certificate("gateway", 90)
        self.await_sample("holdfast_gateway_tls_reload_failed", lambda failed: not failed)
        self.ends_quietly()

    def test_a_token_is_about_to_expire(self) -> None:
        for where, days in (self.on_staging, 90), ("", 3):
            holdfast(f"{where} user create shop --no-password", f"{where} user token shop web-1 --expires-in {days}d")
        self.watch(7 * MINUTE, 1)
        self.fires("HoldfastTokenExpires", user="shop", token="web-1")
        holdfast("user token shop web-2 --expires-in 90d", "user revoke-token shop web-1")
        self.ends_quietly()

    def test_backups_stop(self) -> None:
        """Neither a backup that cannot be stored nor the base of an archive counts, and a restart hides nothing."""
        self.recording.step = 240
        holdfast("cluster backup backup", f"{self.on_staging} cluster backup other")
        self.watch(20 * HOUR, 40)
        self.is_silent("HoldfastBackupMissing")
        holdfast(f"{self.on_staging} cluster backup other")
        self.restart(self.production.nodes)
        self.await_health()
        Path("folder/file").mkdir(parents=True)
        self.assertNotEqual(cli("cluster backup folder").returncode, 0)
        stop_archiver = self.spawn("archive run archive")
        self.await_sample("holdfast_archive_complete_seconds")
        stop_archiver()
        self.watch(7 * HOUR, 14)
        self.fires("HoldfastBackupMissing")
        self.restart(self.production.nodes)
        holdfast("cluster backup backup")
        self.spawn("archive run archive")
        self.await_sample("holdfast_archive_complete_seconds")
        self.may_fire("HoldfastArchiveBehind")
        self.await_health()
        self.ends_quietly(5 * MINUTE, 30)

    def test_the_archiver_stops(self) -> None:
        """The clock runs more slowly here, because it also multiplies the lag of a healthy archiver."""
        self.spawn(f"{self.on_staging} archive run other")
        stop_archiver = self.spawn("archive run archive")
        self.await_sample("holdfast_archive_complete_seconds")
        stop_archiver()
        self.watch(4 * MINUTE, 20)
        self.fires("HoldfastArchiveBehind")
        self.restart(self.production.nodes)
        self.may_fire("HoldfastNoLeader", *NODE_DOWN)
        self.watch(6 * MINUTE, 30)
        self.fires("HoldfastArchiveAbsent")
        self.spawn("archive run archive")
        self.await_sample("holdfast_archive_complete_seconds")
        self.ends_quietly(MINUTE, 5)


class Routine(Scene):
    """Nothing here may wake anybody. A node that is down gives a warning, and nothing else fires at all."""

    def setUp(self) -> None:
        super().setUp()
        self.recording.step = 5

    def test_a_rolling_restart(self) -> None:
        """Each node stays away for a minute, as while its machine reboots."""
        self.start_load()
        for node in self.production.nodes:
            self.production.kill([node], gracefully=True)
            self.leader()
            self.watch(MINUTE, 5)
            self.production.start([node])
            self.await_health()
        self.may_fire("HoldfastNodeSilent")
        self.ends_quietly()

    def test_planned_changes_of_the_leader(self) -> None:
        self.start_load()
        for _ in range(3):
            holdfast(f"cluster transfer {self.follower().number}")
            self.watch(10, 10)
        self.ends_quietly()

    def test_a_drill(self) -> None:
        self.assertIn("PASS", holdfast("drill --yes"))
        self.ends_quietly(6 * MINUTE, 3)

    def test_an_idle_night(self) -> None:
        self.recording.step = 60
        self.spawn("worker mail -- true")
        self.ends_quietly(8 * HOUR, 30)

    def test_an_idle_minute_in_which_only_an_archiver_asks(self) -> None:
        """It runs in real time, for the rule that compares the leader's rate of requests with the followers'."""
        self.stop_gateway(self.production)
        self.spawn("archive run archive")
        self.ends_quietly(80, 80)

    def test_a_job_succeeds_after_three_failures_while_a_reminder_waits(self) -> None:
        self.recording.step = 15
        holdfast("queue set mail retry=fixed retry_initial=10ms", "send mail reminder --delay 24h", "send mail job")
        for kind in "fail", "fail", "fail", "ack":
            (message,) = api("receive", queues=["mail"], wait="20s")["messages"]
            api("settle", queue="mail", kind=kind, entries=[{"receipt": message["receipt"]}])
        self.ends_quietly(20 * MINUTE, 3)

    def test_a_burst_drains_under_a_short_retention(self) -> None:
        holdfast("queue set mail retention=12h", "send mail --lines", stdin="job\n" * 10)
        self.watch(MINUTE, 1)
        holdfast("worker mail --until-empty -- true")
        self.ends_quietly()

    def test_a_short_burst_of_rejections(self) -> None:
        self.recording.step = 15
        holdfast("queue set mail max_messages=1")
        end_burst = self.repeat(lambda: self.send(self.production), 0.01)
        self.await_sample("holdfast_rejected_messages_total")
        self.watch(2 * MINUTE, 2)
        end_burst()
        holdfast("receive mail --ack")
        self.ends_quietly(20 * MINUTE, 3)

    def test_a_planned_pause_of_five_minutes(self) -> None:
        self.recording.step = 15
        self.start_load()
        holdfast("queue pause mail --mode both")
        self.await_sample("holdfast_rejected_messages_total")
        self.watch(5 * MINUTE, 4)
        holdfast("queue resume mail")
        self.ends_quietly(20 * MINUTE, 8)

    def test_a_backlog_that_drains_in_time(self) -> None:
        self.recording.step = 15
        holdfast("send mail --lines", stdin="job\n" * 100)
        self.spawn("worker mail -- sleep 0.1")
        self.watch(12 * MINUTE, 10)
        self.await_sample("holdfast_queue_acked_total", lambda acks: acks == 100)
        self.ends_quietly(10 * MINUTE, 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
