"""An import resumes where it stopped."""

import os
import random
import subprocess

import holdfast_client
import pytest
from conftest import COMMANDS, end_of, put
from holdfast_client import JobState

from support import BUILD, PATIENCE, local_cluster

ENDLESS = {"rows": 1_000_000_000}


def numbers(worker, start):
    return list(map(int, worker.lines(f"{start} ")))


def stop_twice(client, start):
    client.queue("imports").create()
    job, expected = put(client, "imports", "import_rows", ENDLESS), 0
    for _ in range(2):
        worker = start()
        worker.await_lines("saved ", 2)
        worker.stop()
        assert numbers(worker, "resume") == [expected]
        expected = numbers(worker, "rows")[-1] + 100
        status = client.queue("imports").status(id=job)
        assert (status.state, status.failures, int(status.checkpoint)) == (JobState.WAITING, 0, expected)


def test_a_stop_releases_the_job_at_its_next_checkpoint(client, start):
    stop_twice(client, lambda: start("work", 1, 0))


def test_a_stop_reaches_a_handler_in_a_child_process(client, run):
    stop_twice(client, lambda: run(*COMMANDS["python"], "work", "1", "0", PROCESSES="1"))


def test_a_lost_lease_cannot_overwrite_a_checkpoint(client):
    imports = client.queue("imports")
    imports.create(retry="fixed", retry_initial=0.001)
    job = put(client, "imports", "import_rows", ENDLESS)
    [old] = imports.receive(lease=0.001)
    [new] = imports.receive(wait=60)
    new.save_checkpoint({"row": 200})
    with pytest.raises(holdfast_client.StaleReceipt):
        old.save_checkpoint({"row": 100})
    with pytest.raises(holdfast_client.TooLarge):
        new.save_checkpoint("x" * 5000)
    new.reject("the file is damaged")
    subprocess.run([BUILD / "holdfast", "job", "retry", "imports", job], check=True)
    assert imports.receive(wait=60)[0].load_checkpoint() == {"row": 200}


@pytest.fixture
def addresses(tmp_path, monkeypatch):
    """Those of three nodes."""
    monkeypatch.setenv("CLUSTER_DIR", str(tmp_path / "cluster"))
    try:
        local_cluster("start", "--build", BUILD)
        yield local_cluster("addresses")
    finally:
        local_cluster("stop")


@pytest.mark.parametrize("language", COMMANDS if os.environ.get("HOLDFAST_LONG") else ["go"])
def test_an_import_meets_deploys_crashes_and_failovers(addresses, start):
    events = ["deploy"] * 20 + ["crash"] * 10 + ["failover"] * 5
    random.Random(os.environ.get("HOLDFAST_SEED", "1")).shuffle(events)
    with holdfast_client.Client(addresses, tls=False, timeout=PATIENCE) as client:
        # Only a short lease lets ten crashes fit into a test. A wait for a retry would exceed its patience.
        client.queue("imports").create(lease=2, keep_finished=3600, retry_initial=3600)
        job = put(client, "imports", "import_rows", {"rows": 100_000})
        workers = [start("work", 1, 0, HOLDFAST_CLUSTER=addresses)]
        for event in events:
            worker = workers[-1]
            worker.await_lines("saved ", len(worker.lines("saved ")) + 2)
            if event == "failover":
                leader = local_cluster("leader")
                local_cluster("kill", leader)
                local_cluster("start-node", leader)
                continue
            if event == "deploy":
                worker.stop()
            else:
                worker.process.kill()
                worker.process.wait()
            workers.append(start("work", 1, 0, HOLDFAST_CLUSTER=addresses))
        status = end_of(client, "imports", job)
    assert (status.state, status.failures) == (JobState.DONE, 0)

    confirmed = reached = 0
    for word, row in (line.split() for worker in workers for line in worker.lines()):
        if word == "saved":
            confirmed = int(row)
        elif word == "rows":
            assert confirmed <= int(row) <= reached
            reached = max(reached, int(row) + 100)
    assert reached == 100_000
