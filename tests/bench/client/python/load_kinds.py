"""The jobs of the blocking Python client, declared as a kind."""

import holdfast_client as holdfast
from common import CONCURRENCY, PREFETCH, QUEUE, Job, handle, run

jobs = holdfast.Jobs()


@jobs.kind(queue=QUEUE)
def load(id: str, sent_us: int, text: str) -> None:
    handle({"sent_us": sent_us})


def send(job: Job) -> None:
    load.options(key=job["id"], dedup_id=job["id"]).send(**job)


def send_many(many: list[Job]) -> None:
    jobs.send_all(load.options(key=job["id"], dedup_id=job["id"]).job(**job) for job in many)


run(send, send_many, lambda: jobs.work(concurrency=CONCURRENCY, ahead=PREFETCH - CONCURRENCY))
