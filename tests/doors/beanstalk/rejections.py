"""greenstalk raises an error for a rejected put or release, and the job of that release is not lost.

usage: rejections.py HOST:PORT      the queue "full" exists and takes one message
"""

import sys
import unittest

import greenstalk

check = unittest.TestCase()
host, port = sys.argv[1].split(":")

with greenstalk.Client((host, int(port)), use="full", watch="full") as client:
    client.put("stored")
    check.assertRaises(greenstalk.OutOfMemoryError, client.put, "rejected")
    check.assertRaises(greenstalk.InternalError, client.release, client.reserve(), delay=2**32 - 1)
with greenstalk.Client((host, int(port)), watch="full") as client:
    check.assertEqual(client.reserve(timeout=120).body, "stored")
