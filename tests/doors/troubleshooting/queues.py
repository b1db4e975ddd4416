"""A queue to put into a situation."""

import itertools

from servers import holdfast, root

NUMBERS = itertools.count()


def cli(*words, **options):
    done = holdfast(*words, **options)
    assert done.returncode == 0, (words, done.stderr)
    return done.stdout


class Queue:
    def __init__(self, **attributes):
        self.name = f"t{next(NUMBERS)}"
        root("QUEUE_CREATE", queue=self.name, attributes={"lease": "1h", **attributes})

    def call(self, op, **fields):
        return root(op, queue=self.name, **fields)

    def send(self, **fields):
        return self.call("SEND", entries=[{"body": "x", **fields}])["results"][0]["id"]

    def receive(self, **fields):
        return root("RECEIVE", queues=[self.name], **fields)["messages"][0]

    def settle(self, kind, **fields):
        """Receive the next message and settle it. Returns its id."""
        message = self.receive()
        self.call("SETTLE", kind=kind, entries=[{"receipt": message["receipt"], **fields}])
        return message["id"]

    def give_up(self, reason, kind="reject", **fields):
        self.send(**fields)
        return self.settle(kind, reason=reason)

    def stats(self):
        return self.call("STATS")["queue_infos"][0]
