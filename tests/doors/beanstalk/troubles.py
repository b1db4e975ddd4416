"""What beanstalkd cannot be asked: the door at the bounds of a queue, and while the cluster has no majority.

usage: python3 tests/doors/beanstalk/troubles.py HOST:PORT TOOL FOLDER      the gateway, holdfast, the folder of local-cluster
"""

import socket
import struct
import subprocess
import sys

from compare import Speaker, put

address, tool, folder = sys.argv[1:]


def run(*words):
    subprocess.run(words, check=True, stdout=subprocess.DEVNULL)


def expect(speaker, *steps):
    """Each step: who, what it says, and how the answer begins."""
    for who, text, begins in steps:
        answer = speaker.say(who, text)
        assert answer.startswith(begins), (text, answer)


def the_longest_lease_is_no_error(s):
    """The lease of the first reserve meets the bound, and that of the second is set to the job's TTR in vain."""
    run(tool, "queue", "create", "capped", "--set", "max_lease_total=30s")
    expect(s, ("a", "use capped\r\n", "USING"), ("a", "watch capped\r\n", "WATCHING"))
    for job, ttr in (("%1", 100), ("%2", 200)):
        expect(s, ("a", put("x", ttr=ttr), "INSERTED"), ("a", "reserve\r\n", "RESERVED"))
        expect(s, *[("a", f"touch {job}\r\n", "TOUCHED")] * 2, ("a", f"delete {job}\r\n", "DELETED"))


def puts_of_a_producer_that_reads_nothing_are_stored(s):
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port))) as producer:
        producer.sendall(("use unread\r\n" + put("x") * 50 + "watch unread\r\nreserve\r\n").encode())
        producer.recv(1)  # the gateway has all of it
        producer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    expect(s, ("a", "watch unread\r\n", "WATCHING"), *[("a", "reserve-with-timeout 20\r\n", "RESERVED")] * 50)


def a_job_of_a_worker_that_left_in_an_outage_comes_back(s):
    expect(s, ("a", "use outage\r\n", "USING"), ("a", put("x", ttr=3600), "INSERTED"))
    expect(s, ("b", "watch outage\r\n", "WATCHING"), ("b", "reserve\r\n", "RESERVED %1"))
    for node in "12":
        run("deploy/local-cluster", "kill", node, "--dir", folder)
    s.say("b", None)
    expect(s, ("a", "kick 1\r\n", "OUT_OF_MEMORY"))  # so the first try of the release has failed, too
    run("deploy/local-cluster", "start", "--dir", folder)
    expect(s, ("a", "watch outage\r\n", "WATCHING"), ("a", "reserve-with-timeout 25\r\n", "RESERVED %1"))


for check in (
    the_longest_lease_is_no_error,
    puts_of_a_producer_that_reads_nothing_are_stored,
    a_job_of_a_worker_that_left_in_an_outage_comes_back,
):
    speaker = Speaker(address, "@")
    check(speaker)
    speaker.close()
