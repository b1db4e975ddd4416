"""The transport below Celery, in this process."""

import os
import time
from contextlib import suppress

import pytest
from conftest import await_stats
from holdfast_client import QueueNotFound
from holdfast_client.celery import Transport
from holdfast_client.celery._names import Broker
from kombu import Connection, Exchange, Queue
from support import PATIENCE, local_cluster, until


@pytest.fixture
def connect(prefix):
    connections = []

    def connect(**options):
        url = f"holdfast://{os.environ['HOLDFAST_CLUSTER']}/{prefix}"
        connections.append(Connection(url, transport_options=options))
        return connections[-1]

    yield connect
    for connection in connections:
        connection.release()


def receive(connection, queue, count):
    bodies = []
    with connection.Consumer(queue, callbacks=[lambda body, _: bodies.append(body)], no_ack=True):
        while len(bodies) < count:
            connection.drain_events(timeout=PATIENCE)
    return bodies


def test_the_url_has_nodes_a_login_and_a_prefix():
    url = "holdfast://ann:p%40ss@a:1,[::1]:2/shop/?tls=true"
    assert Broker.parse(url) == Broker("a:1,[::1]:2", "shop/", {"user": "ann", "password": "p@ss", "tls": True})
    assert Broker.parse("holdfast://:secret@") == Broker(None, "", {"token": "secret"})
    assert Connection("holdfast://ann:p@s/s@a:1,b:2/shop").as_uri() == "holdfast://ann:**@a:1,b:2/shop"
    assert isinstance(
        Connection("holdfast://a:1,b:2", transport="holdfast_client.celery:Transport").transport, Transport
    )
    for wrong in "holdfast://a/shop?tsl=true", "holdfast://a/my shop":
        with pytest.raises(ValueError):
            Broker.parse(wrong)


@pytest.mark.parametrize("login", ["ann:s3cret", ":s3cret"])
def test_the_statistics_of_a_worker_have_no_secret(client, login):
    with Connection(f"holdfast://{login}@{os.environ['HOLDFAST_CLUSTER']}/shop") as connection:
        shown = connection.ensure_connection(max_retries=0).info()
        del shown["password"]  # as Celery does
        assert "s3cret" not in str(shown)
        with connection.clone() as clone:
            settings = clone.connect().holdfast._runner.settings
            assert f"{settings.user}:{settings.password}{settings.token}" == login


def test_alternative_urls_are_nodes_of_one_cluster(client):
    nodes = os.environ["HOLDFAST_CLUSTER"]
    with Connection(";".join(f"holdfast://{node}/shop" for node in nodes.split(","))) as connection:
        connection.maybe_switch_next()
        assert connection.connect().broker == Broker(nodes, "shop/", {})
    with pytest.raises(ValueError, match="differ"):
        Broker.merge(["holdfast://a/shop", "holdfast://b/mail"])


@pytest.mark.parametrize("order, expected", [("rabbitmq", [9, 5, 0]), ("redis", [0, 5, 9])])
def test_priorities(connect, order, expected):
    connection, queue = connect(priority_order=order), Queue("a name with @, ü and " + "x" * 200)
    for priority in 5, 0, 9:
        connection.Producer().publish(priority, routing_key=queue.name, priority=priority, declare=[queue])
    assert receive(connection, queue, 3) == expected


def test_bindings_of_other_connections_route_messages(connect):
    exchange = Exchange("news", "topic")
    exact, wild = Queue("exact", exchange, "a.b"), Queue("wild", exchange, "a.*")
    for queue in exact, wild, Queue("exact", exchange, "z"), Queue("wild", exchange, "#.z"):
        queue(connect()).declare()
    producer = connect().Producer()
    for key in "a.b", "a.b.c", "b", "a.c", "z":
        producer.publish(key, exchange="news", routing_key=key)
    assert receive(connect(), exact, 2) == ["a.b", "z"]
    assert receive(connect(), wild, 3) == ["a.b", "a.c", "z"]
    Queue("exact", exchange, "z")(connect()).unbind_from(exchange, "z")
    for key in "z", "a.b":
        producer.publish(key, exchange="news", routing_key=key)
    assert receive(connect(), exact, 1) == ["a.b"]


def test_a_message_expires_unless_it_is_a_task(connect, client, prefix):
    producer = connect().Producer()
    for headers in {"task": "note", "id": "1"}, {}:
        producer.publish("x", routing_key="q", headers=headers, expiration=0.01, declare=[Queue("q")])
    await_stats(client.queue(f"{prefix}/q"), ready=1, expired=1)


def test_requeue_and_close_publish_no_copy(connect, client, prefix):
    connection, stored = connect(), client.queue(f"{prefix}/q")
    simple = connection.SimpleQueue("q")
    simple.put("x")
    simple.get_nowait().requeue()
    assert simple.get(timeout=PATIENCE).delivery_info["redelivered"]
    connection.release()
    await_stats(stored, ready=1, sent=1, failed=1)


def test_a_purge_keeps_running_tasks_and_failed_jobs(connect, client, prefix):
    connection, stored = connect(), client.queue(f"{prefix}/q")
    simple = connection.SimpleQueue("q")
    for body in "failed", "running":
        simple.put(body)
    simple.get_nowait().reject()
    simple.get_nowait()
    stored.send_batch(["ready"] * 3000)
    stored.send("delayed", delay=600)
    assert simple.queue.purge() == 3001
    await_stats(stored, ready=0, scheduled=0, leased=1, parked=1)


def hold_one(connection):
    simple = connection.SimpleQueue("q")
    simple.consumer.qos(prefetch_count=1)
    simple.put("x")
    return simple.get(timeout=PATIENCE)


def test_an_ack_counts_after_the_lease_has_expired(connect, client, prefix):
    stored = client.queue(f"{prefix}/q")
    stored.create(lease=5, max_lease_total=5)
    message = hold_one(connect())
    await_stats(stored, ready=1, failed=1)
    time.sleep(0.3)  # for the worker to notice too; without that, the test is only weaker
    message.ack()
    await_stats(stored, ready=0, acked_total=1, received=1)


def test_an_ack_in_a_deleted_queue_logs_no_warning(connect, caplog):
    """After each control command, kombu deletes the queue of the replies."""
    connection = connect()
    message = hold_one(connection)
    connection.default_channel.queue_delete("q")
    message.ack()
    connection.release()
    assert "not confirmed" not in caplog.text


@pytest.mark.slow
def test_a_lease_is_renewed_after_a_long_outage(connect, client, prefix):
    stored = client.queue(f"{prefix}/q")
    stored.create(lease=8)
    message = hold_one(connect(timeout=3))
    local_cluster("stop")
    time.sleep(8 + 5 + 2)  # beyond the lease and the grace period of a failover
    local_cluster("start")
    time.sleep(8 + 5 + 2)
    await_stats(stored, leased=1, received=1)
    message.ack()
    await_stats(stored, acked_total=1, received=1)


def test_a_dropped_connection_releases_its_messages_and_lets_the_program_exit(programs, client, prefix):
    source = f"""
import gc, holdfast_client.celery, kombu
simple = kombu.Connection("holdfast:///{prefix}").SimpleQueue("q")
simple.put("x")
simple.get()
del simple
gc.collect(), gc.collect()
"""
    programs.run("-c", source)
    await_stats(client.queue(f"{prefix}/q"), ready=1, failed=0)


def test_a_deleted_control_queue_is_created_and_bound_again(connect, client, prefix):
    connection, bodies = connect(), []
    queue = Queue("control", Exchange("all", "fanout"), auto_delete=True)
    with connection.Consumer(queue, callbacks=[lambda body, _: bodies.append(body)], no_ack=True):

        def arrives():
            connection.Producer().publish("x", exchange="all")
            with suppress(TimeoutError):
                connection.drain_events(timeout=0.1)
            return "x" in bodies

        until(arrives)
        client.ops.queue_delete(queue=f"{prefix}/control", force=True)
        with pytest.raises(QueueNotFound):
            client.queue(f"{prefix}/control").stats()
        until(lambda: bodies.clear() or arrives() and client.ops.queue_list(prefix=prefix).queue_infos)


@pytest.mark.slow
def test_a_broadcast_reaches_300_queues_once(connect, client, prefix):
    connection, exchange = connect(), Exchange("celery.pidbox", "fanout")
    for number in *range(300), 0, 299:
        Queue(f"w{number}@host", exchange, auto_delete=True, expires=600)(connection).declare()
    connect().Producer().publish({"method": "ping"}, exchange=exchange.name)
    assert [info.ready for info in client.ops.queue_list(prefix=prefix, limit=1000).queue_infos] == [1] * 300
