"""The jobs of the blocking Python client, with a worker that has the default options apart from its slots."""

from common import CONCURRENCY, handle, run
from load_python import queue, send, send_many

run(send, send_many, lambda: queue.work(lambda message: handle(message.json()), concurrency=CONCURRENCY))
