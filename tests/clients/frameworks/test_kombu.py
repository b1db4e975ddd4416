"""The transport below Celery, in this process."""

import os
import socket
import time
from contextlib import suppress
from functools import partial

import pytest
from conftest import await_stats, kill_leader
from holdfast_client import QueueNotFound
from holdfast_client._core.call import Call
from holdfast_client.celery import Transport
from holdfast_client.celery._names import Broker
from holdfast_client.celery._prefetch import Prefetch
from kombu import Connection, Exchange, Queue
from kombu.exceptions import OperationalError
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


def test_a_declaration_keeps_what_an_operator_has_set(connect, client, prefix):
    stored = client.queue(f"{prefix}/tuned")
    stored.create(max_failures=7)
    connect().default_channel.queue_declare("tuned")
    assert client.ops.queue_show(queue=stored.name).queue_infos[0].attributes["max_failures"] == 7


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


def consume(connection, names, prefetch):
    """A function that returns the next message."""
    messages = []
    consumer = connection.Consumer(list(map(Queue, names)), on_message=messages.append, prefetch_count=prefetch)
    consumer.consume()

    def take():
        while not messages:
            connection.drain_events(timeout=PATIENCE)
        return messages.pop(0)

    return take


def publish(connection, names):
    for name in names:
        connection.Producer().publish(name, routing_key=name, declare=[Queue(name)])


@pytest.mark.slow
@pytest.mark.parametrize("names", ["abc", "abcdefghijklmnopqrs"])
def test_the_prefetch_count_covers_all_queues(connect, client, prefix, names):
    busy, idle = connect(), connect()
    take = consume(busy, names, 1)
    with pytest.raises(TimeoutError):
        busy.drain_events(timeout=0.1)
    publish(idle, reversed(names))
    held, take, rest = take(), consume(idle, names, 2), []
    for _ in names[1:]:
        rest.append(take())
        rest[-1].ack()
    assert sorted(message.payload for message in [held, *rest]) == list(names)
    idle.release()
    busy.release()
    await_stats(client.queue(f"{prefix}/{held.payload}"), ready=1, received=1, failed=0)


@pytest.mark.slow
@pytest.mark.parametrize("order, expected", [("priority", "bbaa"), ("sorted", "aabb"), ("round_robin", "baba")])
def test_the_order_of_queues(connect, order, expected):
    connection = connect(queue_order_strategy=order)
    publish(connection, "aabb")
    take = consume(connection, "b12345678a", 1)
    for name in expected:
        assert (message := take()).payload == name
        message.ack()


def test_a_repeated_receive_releases_what_no_longer_fits(connect, client, prefix, monkeypatch):
    """The cluster rejects an untouched release of a delivery that it has repeated."""
    answered = Prefetch._answered

    def lose_the_reply_and_shrink(prefetch, attempt, *arguments):
        monkeypatch.setattr(Prefetch, "_answered", answered)
        lost = prefetch._calls[attempt]
        again = Call(lost.request, partial(answered, prefetch, attempt, *arguments[:-1]), lost.deadline)
        again.in_doubt, prefetch._calls[attempt], prefetch._limit = True, again, 1
        prefetch._dispatcher.start(again)

    connection = connect()
    publish(connection, "aa")
    monkeypatch.setattr(Prefetch, "_answered", lose_the_reply_and_shrink)
    consume(connection, "ab", 2)()
    await_stats(client.queue(f"{prefix}/a"), leased=1, ready=1, received=2, failed=0)


@pytest.mark.slow
def test_no_prefetch_limit_holds_a_large_batch(connect, client, prefix):
    connection, stored = connect(), client.queue(f"{prefix}/q")
    publish(connection, "q")
    stored.send_batch([client.ops.peek(queue=stored.name).messages[0].body] * 999)
    consume(connection, "q", 0)()
    await_stats(stored, leased=1000)


@pytest.mark.slow
def test_several_queues_are_served_after_a_failover_and_a_deletion(connect, client, prefix):
    connection = connect()
    take = consume(connection, "ab", 4)
    for event in lambda: None, kill_leader, lambda: client.ops.queue_delete(queue=f"{prefix}/a", force=True):
        event()
        publish(connection, "b")
        take().ack()
    await_stats(client.queue(f"{prefix}/b"), acked_total=3, received=3)


@pytest.mark.slow
@pytest.mark.parametrize("exchange", ["", "jobs"])
def test_priorities_go_up_to_the_declared_maximum(connect, exchange):
    connection, queue = connect(), Queue("q", Exchange(exchange), "q", queue_arguments={"x-max-priority": 100})
    for priority in 9, 0, 10, 50, 200:
        connection.Producer().publish(priority, exchange=exchange, routing_key="q", priority=priority, declare=[queue])
    assert receive(connection, queue, 5) == [200, 50, 10, 9, 0]


@pytest.mark.slow
def test_a_second_delivery_of_a_held_message_is_not_passed_on(connect, client, prefix):
    connection, stored = connect(), client.queue(f"{prefix}/q")
    publish(connection, "q")
    take = consume(connection, "q", 4)
    message = take()
    client.ops.reclaim(queue=stored.name, id=client.ops.peek(queue=stored.name, state=2).messages[0].id)
    await_stats(stored, received=2)
    connection.Producer().publish("next", routing_key="q")
    assert take().payload == "next"
    message.reject()
    await_stats(stored, parked=1, leased=1)


@pytest.mark.slow
def test_a_forgotten_consumer_does_not_keep_replies(connect):
    """With rpc://, each ended thread leaves one."""
    queue, bodies = Queue("replies", auto_delete=True, expires=60), []
    for number in range(4):
        connection = connect()
        connection.Consumer(queue, callbacks=[lambda body, _: bodies.append(body)], no_ack=True).consume()
        connection.Producer().publish(number, routing_key="replies")
        connection.drain_events(timeout=PATIENCE)
    assert bodies == [0, 1, 2, 3]


def test_an_auto_delete_queue_keeps_its_messages_until_it_has_had_a_consumer(connect, client, prefix):
    def rule():
        return client.ops.queue_show(queue=f"{prefix}/q").queue_infos[0].attributes["delete_unused"]

    connection, queue = connect(), Queue("q", auto_delete=True)
    connection.Producer().publish("x", routing_key="q", declare=[queue])
    assert rule() == "if_empty"
    assert receive(connection, queue, 1) == ["x"]
    assert rule() == "with_messages"


@pytest.mark.slow
def test_ignored_settings_are_named_once(connect, caplog):
    for _ in range(2):
        connection = connect(global_keyprefix="a", priority_steps=[0], sep=":", timeout=PATIENCE, max_retries=1)
        Queue("q", max_length=5)(connection).declare()
    assert [text.split()[2] for text in caplog.messages] == ["global_keyprefix", "priority_steps", "sep", "max_length"]
    assert "priority_order" in caplog.text


@pytest.mark.slow
def test_connecting_obeys_the_connection_timeout():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url, start = f"holdfast://127.0.0.1:{silent.getsockname()[1]}", time.monotonic()
        with pytest.raises(OperationalError):
            Connection(url, connect_timeout=0.1, transport_options={"timeout": PATIENCE}).SimpleQueue("q")
    assert time.monotonic() - start < PATIENCE
