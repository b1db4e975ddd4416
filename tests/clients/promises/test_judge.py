#!/usr/bin/env python3
"""The judge accepts sound histories, and names the right promise for each planted breach."""

import unittest

import judge as j

SENT = [j.Offered("a"), j.Accepted("a", "import")]
GOOD, BAD = j.Handled("q", "1", "a", True), j.Handled("q", "1", "a", False)
DONE = j.Reported("q", "1", "a", "done")
CHARGED = j.Charged("1", "a", 1)
BOTH = [j.Accepted("a"), j.Accepted("b")]
FIRST_TRY, RETRY, HEALTHY = j.Began("q", "a", 0), j.Began("q", "a", 1), j.Began("q", "b", 0)
NEXT = [j.Offered("b"), j.Forwarded("a", "b")]


def offered(names):
    return [j.Offered(str(name)) for name in names]


def charged(names, failures=1, queue="q"):
    return [j.Charged(str(name), str(name), failures, queue) for name in names]


SOUND = {
    "a success at the second try": [*SENT, BAD, CHARGED, GOOD, DONE, j.FinalJob("import", "9", 1, 0), j.Drained({})],
    "a dead part": [*SENT, BAD, j.Reported("q", "1", "a", "dead"), j.FinalJob("import", "9", 0, 1)],
    "a crash": [*SENT, j.WorkerLost(), CHARGED, j.Drained({})],
    "a crash with eight jobs of each queue": [
        *offered(range(16)),
        j.WorkerLost(),
        *charged(range(8)),
        *charged(range(8, 16), queue="other"),
    ],
    "old jobs in the first crash, and new ones in the second": [
        *offered(range(8)),
        j.WorkerLost(),
        *offered(range(8, 16)),
        j.WorkerLost(),
        *charged(range(16)),
    ],
    "a successor": [*SENT, GOOD, *NEXT, j.Handled("q", "2", "b", True), j.Drained({})],
    "a crash before the successor is sent": [*SENT, GOOD, *NEXT, j.WorkerLost(), CHARGED, j.Drained({})],
    "a copy that is delivered twice": [j.Arrived("1", "a")] * 2,
    "a failure during a cut": [*SENT, CHARGED, j.WorkerLost()],
    "a part that is sent twice": [*SENT, *SENT, GOOD, j.FinalJob("import", "9", 1, 0)],
    "a final job that is delivered twice": [*SENT, GOOD, *[j.FinalJob("import", "9", 1, 0)] * 2],
    "a bundle without a final job": [*SENT, GOOD, j.BundleReported("import", "done")],
    "a retry behind a healthy job": [*BOTH, FIRST_TRY, HEALTHY, RETRY],
    "a retry that may have been ready first": [j.Accepted("a"), FIRST_TRY, j.Accepted("b"), RETRY, HEALTHY],
    "a release before a healthy job": [*BOTH, FIRST_TRY, FIRST_TRY, HEALTHY],
    "a retry in another queue": [*BOTH, FIRST_TRY, RETRY, j.Began("other", "b", 0)],
    "a cancel": [*SENT, j.Withdrawn("a"), j.Drained({})],
}
BROKEN = {
    "done after a failure": (1, [*SENT, BAD, DONE]),
    "done too early": (1, [*SENT, DONE, GOOD]),
    "done in another queue": (1, [*SENT, GOOD, j.Reported("other", "1", "a", "done")]),
    "a bundle of failures is done": (1, [*SENT, BAD, j.BundleReported("import", "done")]),
    "a failure without a cause": (2, [*SENT, CHARGED]),
    "two failures for one": (2, [*SENT, BAD, j.Charged("1", "a", 2), CHARGED]),
    "a crash with 1,000 jobs": (2, [*offered(range(1000)), j.WorkerLost(), *charged(range(1000))]),
    "a crash with nine jobs": (2, [*offered(range(9)), j.WorkerLost(), *charged(range(9))]),
    "two failures for one crash": (2, [*offered("a"), j.WorkerLost(), *charged("a", failures=2)]),
    "a crash before the send": (2, [j.WorkerLost(), *SENT, CHARGED]),
    "the failure of another job": (2, [*SENT, j.Handled("q", "2", "b", False), CHARGED]),
    "a part counts twice": (3, [*SENT, *SENT, GOOD, GOOD, j.FinalJob("import", "9", 2, 0)]),
    "a part is in no count": (3, [*SENT, j.FinalJob("import", "9", 0, 0)]),
    "the final job is early": (3, [*SENT, j.FinalJob("import", "9", 1, 0), GOOD]),
    "two final jobs": (3, [*SENT, GOOD, j.FinalJob("import", "8", 1, 0), j.FinalJob("import", "9", 1, 0)]),
    "a backlog stays": (4, [*SENT, j.Drained({"q": 1})]),
    "a job vanishes": (4, [*SENT, j.Charged("1", "a", 0), j.Drained({})]),
    "a successor vanishes": (4, [*SENT, GOOD, *NEXT, j.Drained({})]),
    "a healthy job never starts": (4, [*SENT, j.Starved("a")]),
    "a node exits": (5, [j.Outage("a node has exited: 1")]),
    "a retry before a healthy job": (7, [*BOTH, FIRST_TRY, RETRY, HEALTHY]),
    "two copies": (6, [j.Arrived("1", "a"), j.Arrived("2", "a")]),
}


class Histories(unittest.TestCase):
    def test_sound_histories_pass(self):
        for name, history in SOUND.items():
            with self.subTest(name):
                self.assertEqual(j.judge(history), [])

    def test_each_breach_is_found(self):
        for name, (promise, history) in BROKEN.items():
            with self.subTest(name):
                self.assertEqual({number for number, _ in j.judge(history)}, {promise})


if __name__ == "__main__":
    unittest.main()
