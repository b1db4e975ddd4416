"""Workers for twins.py. Each is correct, except for the flaw that the variable FLAW names."""

import importlib
import os
import signal
import socket
import sys
import threading
import time
from pathlib import Path

FLAW = os.environ["FLAW"]
stopping = threading.Event()


def work(job):
    effect = Path("done", str(job))
    if FLAW == "repeats" and effect.exists():
        Path(f"{effect}-again").touch()
    if not effect.exists():
        time.sleep(0.3)
        if not (FLAW == "acks_at_sigterm" and stopping.is_set()):
            effect.touch()


def a_node_is_down():
    try:
        for address in os.environ["HOLDFAST_CLUSTER"].split(","):
            socket.create_connection(tuple(address.split(":"))).close()
    except ConnectionError:
        return True
    return False


def serve(receive, ack):
    """`receive` returns pairs of a job and its handle."""
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while not stopping.is_set():
        if FLAW == "stalls_" + os.environ["DRILL_WORKER"] and a_node_is_down():
            stopping.wait()
        for job, handle in receive():
            if FLAW == "acks_early":
                ack(handle)
                work(job)
                continue
            try:
                if FLAW == "marks_early" and Path(f"begun-{job}").exists():
                    continue
                Path(f"begun-{job}").touch()
                if not (FLAW == "drops_in_failover" and a_node_is_down()):
                    work(job)
            finally:
                ack(handle)


def native():
    import holdfast_client

    with socket.socket(socket.AF_UNIX) as port:  # Only one worker at a time can have each number.
        port.bind(f"\0{os.getcwd()}/{os.environ['DRILL_WORKER']}")
        mail = holdfast_client.Client().queue("mail")
        serve(lambda: [(m.body.decode(), m) for m in mail.receive(wait=1)], lambda message: message.ack())


def sqs():
    import boto3

    client = boto3.client("sqs")
    url = client.get_queue_url(QueueName="mail")["QueueUrl"]

    def receive():
        messages = client.receive_message(QueueUrl=url, WaitTimeSeconds=1).get("Messages", [])
        return [(message["Body"], message["ReceiptHandle"]) for message in messages]

    serve(receive, lambda handle: client.delete_message(QueueUrl=url, ReceiptHandle=handle))


def celery():
    from celery import Celery

    importlib.import_module("holdfast_client.celery")  # It registers the transport.
    app = Celery(broker="holdfast:///shop")
    app.conf.task_acks_late = FLAW != "acks_early"

    @app.task(name="work")
    def task(job):
        if FLAW == "drops_in_failover" and a_node_is_down():
            raise ConnectionError  # By default, Celery acks a task that fails.
        work(job)

    app.worker_main("worker -c 2 --without-mingle --without-gossip".split())


{"native": native, "sqs": sqs, "celery": celery}[sys.argv[1]]()
