"""Responses have their counts and the names of their states, and the OpenAPI document is fit for readers.

usage: URL=http://HOST:PORT python3 tests/doors/api/document.py
"""

import json
import re
import time
import unittest

from rejections import LARGE, SMALL, call, create, openapi, post
from support import PATIENCE


class Responses(unittest.TestCase):
    def test_counts_of_zero_are_present(self):
        [stats] = call("stats", queue=create("zero"))["queue_infos"]
        self.assertEqual({stats[name] for name in ("ready", "leased", "bytes", "oldest_ready", "failed")}, {0})
        self.assertEqual(call("queue-purge", queue="zero")["count"], 0)
        call("send", queue="zero", entries=[SMALL])
        self.assertEqual(call("receive", queues=["zero"])["messages"][0]["failures"], 0)

    def test_what_is_unknown_is_not_shown_as_zero(self):
        results = post("send", queue=create("unknown"), entries=[SMALL, LARGE])[1]["results"]
        self.assertNotIn("state", results[1])
        call("recur-set", queue="unknown", key="k", every="1h", template=SMALL)
        self.assertNotIn("count", call("recur-list", queue="unknown")["recurs"][0])  # no limit
        self.assertNotIn("memory", call("node-status"))
        deadline = time.monotonic() + PATIENCE  # a search finds a queue after the next sample
        while not (found := call("queue-search", limit=1, names_only=True).get("queue_infos")):
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)
        self.assertNotIn("ready", found[0])

    def test_states_and_reasons_have_names_beside_their_numbers(self):
        queue = create("names")
        [sent] = call("send", queue=queue, entries=[SMALL | {"delay": "1h"}])["results"]
        self.assertEqual((sent["state"], sent["state_name"]), (3, "scheduled"))
        done = call("modify", queue=queue, kind="cancel", id=sent["id"])
        self.assertEqual((done["state_before_name"], done["state"], done["state_name"]), ("scheduled", 0, "deleted"))
        error = post("get", queue=queue, id=sent["id"])[1]
        self.assertEqual((error["gone"], error["gone_name"]), (4, "cancelled"))
        call("user-set", user="named")
        call("grant-set", user="named", scope="*", rights=5)
        self.assertEqual(call("grant-list", user="named")["grants"][0]["rights_names"], ["send", "manage"])

    def test_old_spellings_of_a_path_work(self):
        for operation in ("NODE_STATUS", "node_status", "Node-Status"):
            self.assertIn("node", call(operation))


class Document(unittest.TestCase):
    def test_every_operation_has_a_summary_and_a_known_tag(self):
        document = openapi()
        tags = {tag["name"] for tag in document["tags"]}
        for path, methods in document["paths"].items():
            self.assertRegex(path, r"^/v1/[a-z{}/-]+$")
            self.assertIn(methods["post"]["tags"][0], tags, path)
            self.assertTrue(methods["post"]["summary"], path)

    def test_a_body_is_required_if_one_of_several_fields_is(self):
        paths = openapi()["paths"]
        for name, required in ("freeze", True), ("frozen-export", True), ("send", True), ("queue-list", False):
            self.assertEqual(paths[f"/v1/{name}"]["post"]["requestBody"]["required"], required, name)

    def test_it_refers_to_nothing_outside_itself(self):
        document = openapi()
        text = json.dumps(document)
        self.assertEqual(re.findall(r"\]\((?:#|\w+\.md).{0,30}|.{0,30}\b(?:hello|HELLO)", text), [])
        for section, name in re.findall(r'"#/components/(\w+)/(\w+)"', text):
            self.assertIn(name, document["components"][section])


if __name__ == "__main__":
    unittest.main()
