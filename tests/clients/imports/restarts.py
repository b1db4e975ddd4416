"""Kill an import at a random frame of its connection and start it again. Each part must be stored once, and the final
job once, after all of them.

usage: restarts.py SEED KILLS COMMAND...
"""

import collections
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile

from cluster import Cluster
from proxy import CUT, Passing
from support import PATIENCE, until

ROWS = 100
KILLS_PER_IMPORT = 8
# With the first two, the queue has forgotten a part's dedup id when the producer returns.
DEDUP_SETTINGS = [{"dedup_window": 1}, {"dedup_mode": "until_done"}, {}, {"dedup_mode": "replace"}]


def run(cluster: Cluster, command: list[str], last_frame: int | None) -> tuple[str, str | None]:
    """Returns the program's output, and the operation at which it was killed, if it got that far."""
    killed_at = []

    def kill(passing: Passing) -> str:
        killed_at.append(passing.request.op)
        until(lambda: started)[0].kill()
        return CUT

    started = []
    cluster.network.reset()
    if last_frame:
        cluster.network.once(lambda _: True, kill, nth=last_frame)
    environment = os.environ | {"HOLDFAST_CLUSTER": cluster.addresses[1]}
    started.append(subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True))
    try:
        output = started[0].communicate(timeout=PATIENCE)[0]
    finally:
        started[0].kill()
    until(lambda: not cluster.network.links, "the end of its connections")
    assert killed_at or (started[0].returncode == 0 and output.endswith("the import is done\n")), output
    return output, next(iter(killed_at), None)


def one_import(cluster: Cluster, command: list[str], rng: random.Random, dedup: dict) -> list[str]:
    """Returns the operations at which it was killed."""
    cluster.call("QUEUE_CREATE", queue="rows", attributes={"lease": 2000, **dedup})
    cluster.call("QUEUE_CREATE", queue="imports", attributes={"lease": 2000, "keep_finished": 3_600_000})
    runs, kills = [], []
    while len(kills) < KILLS_PER_IMPORT:
        # The producer's part has about 20 frames, and the workers' part several hundred.
        output, killed_at = run(cluster, command, rng.randint(1, rng.choice([20, 20, 300])))
        runs.append(output)
        kills += [killed_at] if killed_at else []
    runs.append(run(cluster, command, None)[0])
    assert run(cluster, command, None)[0] == "the import is done\n", "a start after the end has run something"

    before, final, after = "".join(runs).partition("build the index")
    assert final and not re.search(r"row \d", after), "the final job did not come last"
    assert len(re.findall(r"row\b", before)) >= ROWS, before
    for queue, count in ("rows", ROWS), ("imports", 1):
        stats = cluster.call("STATS", queue=queue)["queue_infos"][0]
        assert (stats["sent"], stats["acked_total"]) == (count, count), stats
        cluster.call("QUEUE_DELETE", queue=queue)
    return kills


def main() -> None:
    rng, wanted, command = random.Random(int(sys.argv[1])), int(sys.argv[2]), sys.argv[3:]
    kills = collections.Counter()
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(pathlib.Path(folder, "cluster"), size=1)
        try:
            cluster.heal()
            for number in range(wanted // KILLS_PER_IMPORT):
                kills.update(one_import(cluster, command, rng, DEDUP_SETTINGS[number % len(DEDUP_SETTINGS)]))
        finally:
            cluster.stop()
    print(f"{pathlib.Path(command[-1]).name} survived {kills.total()} kills: {dict(kills)}")


if __name__ == "__main__":
    main()
