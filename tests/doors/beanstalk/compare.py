"""The same conversations with beanstalkd and with the door of a gateway: each answer must be the same.

usage: python3 tests/doors/beanstalk/compare.py HOST:PORT HOST:PORT [NAME...]      beanstalkd, the gateway; only these

A conversation is what each of several connections says in turn. Numbers of jobs differ, so `%1` stands for the first job
that was put, `%2` for the second; in answers they are written back. docs/beanstalk.md names what differs on purpose.
"""

import re
import socket
import sys
import time
import traceback

from support import PATIENCE


class Connection:
    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=PATIENCE)
        self.file = self.socket.makefile("rb")

    def ask(self, text):
        self.socket.sendall(text)
        line = self.file.readline()
        words = line.split()
        if words and words[0] in (b"RESERVED", b"FOUND", b"OK"):
            line += self.file.read(int(words[-1]) + 2)
        return line


class Speaker:
    """One of the two servers, with the numbers that it gave to jobs."""

    def __init__(self, address, prefix):
        self.address, self.prefix = address, prefix
        self.connections, self.jobs = {}, []

    def say(self, who, text):
        if who not in self.connections:
            self.connections[who] = Connection(self.address)
        if text is None:
            connection = self.connections.pop(who)
            connection.file.close()
            connection.socket.close()
            return b""
        if callable(text):
            return text(self, self.connections[who])
        for number in range(len(self.jobs), 0, -1):
            text = text.replace(f"%{number}", self.jobs[number - 1])
        answer = self.connections[who].ask(text.replace("@", self.prefix).encode("latin-1"))
        if put := re.fullmatch(rb"INSERTED (\d+)\r\n", answer):
            self.jobs.append(put[1].decode())
        shown = answer.decode("latin-1").replace(self.prefix, "@")
        for number, job in enumerate(self.jobs, 1):
            shown = re.sub(rf"(INSERTED |RESERVED |FOUND |id: ){job}\b", rf"\g<1>%{number}", shown)
        return shown

    def close(self):
        for who in list(self.connections):
            self.say(who, None)


def put(body, priority=100, delay=0, ttr=60):
    return f"put {priority} {delay} {ttr} {len(body)}\r\n{body}\r\n"


def waits_for(tube):
    """A step that begins a reserve, and ends when the server counts it as waiting."""

    def step(speaker, connection):
        connection.ask(f"watch {tube}\r\n".replace("@", speaker.prefix).encode())
        connection.socket.sendall(b"reserve\r\n")
        end = time.monotonic() + PATIENCE
        while "current-waiting: 1" not in speaker.say("onlooker", f"stats-tube {tube}\r\n"):
            assert time.monotonic() < end, "the reserve does not wait"

    return step


def begins_reserve(_, connection):
    connection.socket.sendall(b"reserve\r\n")


def times_out(job):
    """A step that ends when the job's time to run is over. beanstalkd can miss that on a silent connection."""

    def step(speaker, _):
        end = time.monotonic() + PATIENCE
        while "timeouts: 0" in speaker.say("a", f"stats-job {job}\r\n"):
            assert time.monotonic() < end, "the job does not time out"
            time.sleep(0.05)

    return step


def sends_no_more(_, connection):
    connection.socket.shutdown(socket.SHUT_WR)
    return connection.file.readline()


def only(*keys):
    """Of YAML, these lines."""
    return lambda answer: [line for line in answer.split("\n") if line.split(":")[0] in keys]


def own_tubes(answer):
    """Of a list of tubes, those of this conversation."""
    return [line for line in answer.split("\n") if line.startswith("- @")]


def in_one_write(*commands):
    """Steps that send all at once, and then compare the first word of each answer."""
    texts = ["".join(commands)] + [""] * (len(commands) - 1)
    return [("a", text, lambda answer: answer.split()[:1]) for text in texts]


PRIORITIES = [2**32 - 1, 2**32 - 2, 2**31 + 1, 2**31, 101, 100, 17, 16, 15, 1, 0, 100]
LOOKS = ["list-tubes", "list-tubes-watched", "stats", "stats-tube @pipe", "stats-job %1", "peek %1", "peek-ready"]

# `@` begins the names of tubes, so that a server that is asked twice has none of them yet. A step may have a function
# that says what of the answer counts.
CONVERSATIONS = {
    "a_job_lives": [
        ("a", "use @life\r\n"), ("a", put("hello")), ("b", "watch @life\r\n"), ("b", "ignore default\r\n"),
        ("b", "reserve\r\n"), ("b", "delete %1\r\n"), ("b", "delete %1\r\n"), ("b", "reserve-with-timeout 0\r\n"),
    ],
    "bytes_are_kept": [("a", "use @bytes\r\n"), ("a", put("\r\n\x00\xff put 1 2\r\n")), ("a", "peek %1\r\n"), ("a", "peek-ready\r\n"), ("a", put(""))],
    "order_is_by_priority_then_age": [
        ("a", "use @order\r\n"), ("a", "watch @order\r\n"), ("a", put("c", 2000)), ("a", put("a", 0)), ("a", put("b", 10)),
        ("a", put("b2", 10)), ("a", put("d", 4294967295)), *[("a", "reserve\r\n")] * 5,
    ],
    "release_and_bury": [
        ("a", "use @bury\r\n"), ("a", "watch @bury\r\n"), ("a", put("x")), ("a", put("y", 200)), ("a", "reserve\r\n"),
        ("a", "release %1 300 0\r\n"), ("a", "reserve\r\n"), ("a", "bury %2 5\r\n"), ("a", "bury %2 5\r\n"), ("a", "peek-buried\r\n"),
        ("a", "kick 10\r\n"), ("a", "kick 10\r\n"), ("a", "reserve\r\n"), ("a", "touch %2\r\n"), ("a", "touch %1\r\n"),
        ("a", "release %1 1 0\r\n"),
    ],
    "priorities_have_32_bits": [
        ("a", "use @bits\r\n"), ("a", "watch @bits\r\n"), *[("a", put("x", priority)) for priority in PRIORITIES],
        *[("a", f"stats-job %{job}\r\n", only("pri")) for job in (1, 8, 11)], *[("a", "reserve\r\n")] * len(PRIORITIES),
    ],
    "bury_and_release_give_a_priority": [
        ("a", "use @anew\r\n"), ("a", "watch @anew\r\n"), ("a", put("x", 100)), ("a", put("y", 101)), ("a", "reserve\r\n"),
        ("a", "bury %1 4294967296\r\n"), ("a", "bury %1 102\r\n"), ("a", "stats-job %1\r\n", only("state", "pri", "releases", "buries")),
        ("a", "kick 1\r\n"), ("a", "reserve\r\n"), ("a", "release %2 103 0\r\n"), ("a", "stats-job %2\r\n", only("pri", "releases")),
        ("a", "reserve\r\n"), ("a", "stats-job %1\r\n", only("state", "pri")),
    ],
    "the_most_urgent_job_of_all_tubes_comes": [
        ("a", "watch @first\r\n"), ("a", "watch @second\r\n"), ("a", "use @second\r\n"), ("a", put("x", 5)), ("a", put("x", 7)),
        ("a", "use @first\r\n"), ("a", put("x", 6)), ("a", put("x", 7)), *[("a", "reserve\r\n")] * 4,
    ],
    "no_worker_gets_a_job_that_is_deleted_or_taken": [
        ("a", "use @mine\r\n"), *[("a", put("x", delay=100))] * 2, ("b", waits_for("@mine")), ("a", "delete %1\r\n"),
        *[("a", "reserve-job %2\r\n"), ("a", "bury %2 1\r\n")] * 2, ("a", "delete %2\r\n"), ("a", put("yours")), ("b", ""),
    ],
    "a_pause_hides_no_job": [
        ("a", "use @hide\r\n"), *[("a", put("x"))] * 2, ("a", "pause-tube @hide 100\r\n"), ("a", "delete %1\r\n"),
        ("a", "reserve-job %2\r\n"), ("a", "release %2 1 0\r\n"), ("a", "delete %2\r\n"), ("a", "peek-ready\r\n"),
    ],
    "a_half_closed_connection_times_out": [("a", waits_for("@half")), ("a", sends_no_more)],
    # compare.sh gives the tubes few-* a policy that allows one queue.
    "a_refused_tube_hinders_no_other": [
        ("a", "use few-one\r\n"), ("a", put("x")), ("a", "watch few-two\r\n"), ("a", "watch " + "x" * 200 + "\r\n"), ("a", "watch few-one\r\n"),
        ("a", "reserve\r\n"), ("a", "delete %1\r\n"), ("a", "reserve-with-timeout 0\r\n"), ("a", waits_for("few-one")),
        ("b", "use few-one\r\n"), ("b", put("y")), ("a", ""), ("a", "delete %2\r\n"),
    ],
    "each_of_many_tubes_is_asked": [
        *[("a", f"watch @many{i}\r\n") for i in range(20)], ("a", "reserve-with-timeout 0\r\n"),
        ("a", "use @many19\r\n"), ("a", put("x")), ("a", "reserve-with-timeout 0\r\n"),
    ],
    "delays": [
        ("a", "use @delay\r\n"), ("a", "watch @delay\r\n"), ("a", put("later", delay=100)), ("a", "reserve-with-timeout 0\r\n"),
        ("a", "peek-delayed\r\n"), ("a", "peek-ready\r\n"), ("a", "kick-job %1\r\n"), ("a", "kick-job %1\r\n"), ("a", "reserve\r\n"),
        ("a", "release %1 1 100\r\n"), ("a", "kick 5\r\n"), ("a", "delete %1\r\n"),
    ],
    "a_certain_job": [
        ("a", "use @certain\r\n"), ("a", put("ready")), ("a", put("delayed", delay=100)), ("a", put("other")),
        ("b", "reserve-job %3\r\n"), ("b", "reserve-job %2\r\n"), ("a", "reserve-job %2\r\n"), ("b", "bury %2 1\r\n"),
        ("a", "reserve-job %2\r\n"), ("a", "delete %3\r\n"), ("a", "delete %1\r\n"), ("a", "reserve-job 999999999999\r\n"),
    ],
    "jobs_come_back_when_a_connection_closes": [
        ("a", "use @close\r\n"), ("a", put("x")), ("b", "watch @close\r\n"), ("b", "reserve\r\n"), ("b", None),
        ("a", "watch @close\r\n"), ("a", "reserve-with-timeout 60\r\n"), ("a", "stats-job %1\r\n", only("id", "tube", "state", "pri", "ttr", "reserves")),
    ],
    # The margin is one second. With both reserves in one write, a slow test does not use it up. The tube is ignored
    # between them, so that a slow server cannot deliver the job again.
    "deadline_soon_at_once": [
        ("a", "use @soon\r\n"), ("a", "watch @soon\r\n"), ("a", put("x", ttr=1)), *in_one_write("reserve\r\n", "ignore @soon\r\n", "reserve\r\n"),
    ],
    "deadline_soon_while_waiting": [
        ("a", "use @soon\r\n"), ("a", "watch @soon\r\n"), ("a", put("x", ttr=2)), *in_one_write("reserve\r\n", "ignore @soon\r\n", "reserve\r\n"),
    ],
    "a_ready_job_goes_before_deadline_soon": [
        ("a", "use @soon\r\n"), ("a", "watch @soon\r\n"), ("a", put("x", ttr=1)), ("a", "reserve\r\n"),
        ("a", put("y", priority=1)), ("a", "reserve\r\n"),
    ],
    "time_to_run_is_over": [
        ("a", "use @ttr\r\n"), ("a", "watch @ttr\r\n"), ("b", "watch @ttr\r\n"), ("a", put("x", ttr=2)), ("a", "reserve\r\n"),
        ("b", begins_reserve), ("a", times_out("%1")), ("b", ""), ("a", "touch %1\r\n"), ("b", "delete %1\r\n"),
    ],
    "tubes": [
        ("a", "list-tube-used\r\n"), ("a", "list-tubes-watched\r\n"), ("a", "watch @one\r\n"), ("a", "watch @one\r\n"), ("a", "watch @t+w;o$(2)_\r\n"),
        ("a", "list-tubes-watched\r\n"), ("a", "ignore default\r\n"), ("a", "ignore @one\r\n"), ("a", "ignore @t+w;o$(2)_\r\n"),
        ("a", "ignore @nothing\r\n"), ("a", "use @t+w;o$(2)_\r\n"), ("a", put("x")), ("a", "reserve\r\n"), ("a", "delete %1\r\n"),
        ("a", "stats-tube @nothing\r\n"), ("a", "pause-tube @nothing 1\r\n"),
        ("a", "stats-tube @t+w;o$(2)_\r\n", only("name", "current-jobs-ready", "current-jobs-reserved", "total-jobs", "current-using", "current-watching")),
    ],
    "tubes_are_listed_oldest_first": [
        ("a", "watch @w\r\n"), ("a", "use @u\r\n"), ("a", put("x")), ("b", "watch @c\r\n"), ("b", "watch @a\r\n"), ("b", "watch @b\r\n"),
        ("a", "list-tubes\r\n", own_tubes), ("b", "ignore default\r\n"), ("b", "list-tubes-watched\r\n"), ("a", "delete %1\r\n"),
    ],
    "a_name_too_long_for_a_queue": [
        ("a", f"{command} {'l' * 129}{rest}\r\n") for command, rest in (("pause-tube", " 1"), ("stats-tube", ""), ("use", ""), ("pause-tube", " 0"))
    ] + [("a", f"{command}\r\n") for command in ("peek-ready", "peek-buried", "kick 1", "peek 999999999")] + [
        ("a", f"stats-tube {'l' * 129}\r\n", only("name", "current-jobs-ready", "current-using")),
    ],
    "numbers_have_32_bits": [
        ("a", "put 0 0 1 4294967296\r\n"), ("a", "put 4294967296 0 1 1\r\n"), ("a", "put 0 4294967296 1 1\r\n"),
        ("a", "put 0 0 4294967296 1\r\n"), ("a", "release 1 4294967296 0\r\n"), ("a", "use a\0b\r\n"), ("a", "list-tube-used\r\n"),
    ],
    "extra_spaces": [
        ("a", "use @spaces\r\n"), ("a", "put  0  0  1  1\r\nx\r\n"), ("a", "pause-tube  @spaces  0\r\n"), ("a", "kick  1\r\n"),
        ("a", "delete  %1\r\n"), ("a", "delete  \r\n"), ("a", "use  a\r\n"),
    ],
    "pauses": [
        ("a", "use @pause\r\n"), ("a", "watch @pause\r\n"), ("a", put("x")), ("a", "pause-tube @pause 100\r\n"), ("a", "reserve-with-timeout 0\r\n"),
        ("a", "pause-tube @pause 0\r\n"), ("a", "reserve-with-timeout 60\r\n"),
    ],
    "commands_need_not_wait_for_answers": [
        ("a", "use @pipe\r\n"), ("a", put("x")),
        *in_one_write(*[text for look in LOOKS for text in (look + "\r\n", put("y" * 200), look + "\r\n", "peek-ready\r\n")]),
    ],
    "the_largest_job": [("a", "use @large\r\n"), ("a", put("x" * 2**20)), ("a", put("x" * (2**20 + 1)))],
    "wrong_lines": [
        ("a", "nonsense\r\n"), ("a", "put 1 2 3\r\n"), ("a", "put a 0 1 1\r\n"), ("a", "use -x\r\n"), ("a", "use a b\r\n"),
        ("a", "use " + "x" * 201 + "\r\n"), ("a", "reserve x\r\n"), ("a", "delete x\r\n"), ("a", "delete 99999999999\r\n"),
        ("a", "put 1 0 1 3\r\nabcde\r\n"), ("a", "peek 0\r\n"), ("a", "kick x\r\n"), ("a", "list-tube-used\r\n"),
    ],
}  # fmt: skip


def unquoted(answer):
    """beanstalkd 1.13 quotes every tube's name in its statistics, and 1.12 none. troubles.py tests our quotes."""
    if not isinstance(answer, str):
        return answer
    return re.sub(r'^(name|tube): "(.*)"$', r"\1: \2", answer, flags=re.M)


def compare(name, addresses, prefix):
    speakers = [Speaker(address, prefix) for address in addresses]
    try:
        for step, (who, text, *shape) in enumerate(CONVERSATIONS[name]):
            answers = [unquoted(speaker.say(who, text)) for speaker in speakers]
            if shape:
                answers = [shape[0](answer) for answer in answers]
            assert (
                answers[0] == answers[1]
            ), f"step {step}, {who}: {text!r}\n  beanstalkd: {answers[0]!r}\n  here:       {answers[1]!r}"
    finally:
        for speaker in speakers:
            speaker.close()


def main(theirs, ours, names):
    failed = 0
    for number, name in enumerate(names or CONVERSATIONS):
        try:
            compare(name, (theirs, ours), f"t{number}-")
        except Exception:  # whatever it is, the next one is tried
            failed += 1
            print(f"FAILED {name}\n{traceback.format_exc(limit=0)}", file=sys.stderr)
    print(f"beanstalk: {len(names or CONVERSATIONS) - failed} conversations are the same, {failed} are not")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2], sys.argv[3:]))
