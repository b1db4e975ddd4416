"""What walk.py does not reach of the permission `view`: the CLI, definitions, lists, and the remoting protocol."""

import json
import os

import remoting
from readers import Case
from servers import WORK, api, grant, holdfast, root, table


class Viewer(Case):
    def setUp(self):
        super().setUp()
        self.queue, self.name = self.topic + ":g", self.topic + ".viewer"
        root("QUEUE_CREATE", queue=self.queue, attributes={"max_failures": 1})
        root("TOPIC_SUBSCRIBE", topic=self.topic, queue=self.queue)
        self.key = self.user("viewer", "")
        self.assertIn("may view on", holdfast("user", "grant", self.name, self.topic + "*", "view").stdout)
        self.token = self.key["secret"]

    def test_the_cli_shows_a_failed_job_and_changes_nothing(self):
        self.publish("the body")
        [message] = root("RECEIVE", queues=[self.queue])["messages"]
        root("SETTLE", queue=self.queue, kind="fail", entries=[{"receipt": message["receipt"], "reason": "the error"}])
        for words, expected in (
            (("queue", "list", self.topic), self.queue),
            (("failed", "list", self.queue), "the error"),
            (("peek", self.queue, "--state", "parked"), "the body"),
            (("explain", self.queue), self.queue),
            (("topic", "show", self.topic), self.queue),
            (("user", "show", self.name), "may view on"),
        ):
            done = holdfast(*words, token=self.token)
            self.assertIn(expected, done.stdout, (words, done.stderr))
        for words, expected in (
            (("send", self.queue, "x"), "has only the permission view"),
            (("receive", self.queue), "no permission to receive"),
            (("failed", "retry", self.queue, "--all"), "no permission to manage"),
            (("peek", "elsewhere"), f"holdfast user grant {self.name} 'elsewhere' view"),
        ):
            done = holdfast(*words, token=self.token)
            self.assertEqual(done.returncode, 1, words)
            self.assertIn(expected, done.stderr)

    def test_lists_of_all_queues_include_the_viewed_ones(self):
        self.publish("x")
        root("QUEUE_CREATE", queue=self.topic + ":other")
        root("REDRIVE_START", queue=self.queue, target=self.topic + ":other")
        root("PUSH_SET", queue=self.queue, attributes={"url": "http://127.0.0.1:1/"})
        for op in "REDRIVE_LIST", "PUSH_LIST", "STATS":
            self.assertIn(self.queue, json.dumps(api(op, self.token)), op)

    def test_the_path_and_the_query_of_a_push_url_need_more_than_view(self):
        url = "http://127.0.0.1:1/hook/hidden?key=hidden"
        root("PUSH_SET", queue=self.queue, attributes={"url": url, "timeout": 7000})
        root("TOPIC_LABEL", topic=self.topic, queue=self.queue, labels={"a": "?", "mns.endpoint": url, "z": "?"})

        def read():
            return [api("PUSH_LIST", self.token)[1], api("TOPIC_SHOW", self.token, topic=self.topic)[1]]

        viewed = json.dumps([part.get("targets") or part["topics"] for part in read()])
        self.assertNotIn("hidden", viewed + holdfast("push", "show", self.queue, token=self.token).stdout)
        for right in "receive", "manage":  # A gateway delivers with the first.
            grant(self.name, self.topic + "*", right)
            whole = json.dumps([part.get("targets") or part["topics"] for part in read()])
            self.assertEqual(whole.count(url), 2)
            self.assertEqual(whole.replace("/hook/hidden?key=hidden", "/..."), viewed)

    def test_a_heartbeat_ends_no_lease_without_the_permission(self):
        session, worker = os.urandom(16), self.user("worker", "")["secret"]
        grant(self.topic + ".worker", self.queue, "receive")
        self.publish("x")
        self.assertEqual(len(api("RECEIVE", worker, queues=[self.queue], session=session)[1]["messages"]), 1)
        for rights in ("view",), ("view", "send", "schedule"):
            grant(self.name, self.topic + "*", *rights)
            grant(self.name, "elsewhere", "receive")
            status, response = api("HEARTBEAT", self.token, session=session, lease=0)
            self.assertEqual(status, "AccessDenied")
            self.assertIn("no permission to receive", response["message"])
        self.assertEqual(api("HEARTBEAT", worker, session=session)[1]["extended"], 1)
        grant(self.name, self.queue, "receive")  # Two users may share a session.
        self.assertEqual(api("HEARTBEAT", self.token, session=session)[1]["extended"], 1)

    def test_definitions_keep_the_permission(self):
        path = WORK / "viewers.json"
        exported = json.loads(holdfast("export").stdout)
        [user] = [one for one in exported["users"] if one["user"] == self.name]
        self.assertEqual(user["grants"], [{"scope": self.topic + "*", "rights": ["view"]}])
        path.write_text(json.dumps({"users": [user]}))
        grant(self.name, self.topic + "*", "send")
        done = holdfast("apply", str(path))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(root("GRANT_LIST", user=self.name)["grants"][0]["rights"], 64)

    def test_no_remoting_request_changes_anything(self):
        """Many are answered by the gateway alone, so the cluster's state is the judge."""
        self.publish("x")
        transaction = root("TOPIC_PREPARE", topic=self.topic, send={"body": "x"})["id"]

        def state():
            [queue] = root("QUEUE_LIST", prefix=self.topic)["queue_infos"]
            counters = {name: queue.get(name) for name in ("attributes", "labels", "ready", "sent", "received")}
            return counters, root("TOPIC_LIST", prefix=self.topic)["topics"]

        before, connection = state(), self.connect(self.key)
        fields = {"a": "senders", "b": self.topic, "topic": self.topic, "queueId": 0, "order": "true"}
        fields |= {"consumerGroup": "g", "group": "g", "producerGroup": "senders", "offset": 0}
        fields |= {"transactionId": f"{transaction}@{self.topic}", "commitOrRollback": remoting.COMMIT}
        fields |= {"sysFlag": 20, "subscription": "*", "maxMsgNums": 1}
        locks = {"consumerGroup": "g", "groupName": "new", "mqSet": [{"topic": self.topic, "queueId": 0}]}
        pulls, codes = (remoting.PULL, remoting.LITE_PULL), {}
        bodies = {remoting.SEND_BATCH: remoting.batch([(b"x", {})]), **dict.fromkeys(pulls, b"")}
        for code in sorted(map(int, table("rocketmq/remoting/request.c", r"^    \{(\d+), (?:true|false), "))):
            connection.heartbeat({"g": {self.topic: "*"}, "new": {self.topic: "*"}})
            offset = connection.call(remoting.QUERY_OFFSET, fields).fields["offset"]
            body = bodies.get(code, json.dumps(locks).encode())
            codes[code] = connection.call(code, fields | {"queueOffset": offset, "commitOffset": offset}, body).code
        self.assertEqual(state(), before)
        changes = 10, remoting.SEND, remoting.SEND_BATCH, *pulls, remoting.CREATE_TOPIC, remoting.END_TRANSACTION
        self.assertEqual({code: codes[code] for code in changes}, dict.fromkeys(changes, remoting.NO_PERMISSION))
        self.assertEqual(codes[remoting.ROUTE], 0)
