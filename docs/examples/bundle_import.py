"""An import with a progress bar, a bad row that is repaired, and a final step."""

import time
import uuid

import holdfast_client as holdfast

client = holdfast.Client()
rows, imports = client.queue("rows"), client.queue("imports")
rows.ensure(max_failures=1)
imports.ensure()
table = ["1", "2", "three", "4"]

bundle = imports.bundle(f"import-{uuid.uuid4()}")
bundle.open()
rows.send_batch(holdfast.Outgoing(json=number, bundle=bundle) for number in range(len(table)))
bundle.close("build the index")

with rows.worker(lambda row: int(table[row.json()])):
    while (status := bundle.status()).state != holdfast.BundleState.FINISHED:
        print(f"[{'#' * status.succeeded:{status.total}}] {status.dead} dead")
        if status.dead:
            table[2] = "3"  # Repair the row, and retry it.
            client.ops.kick(queue="rows", id=bundle.parts()[0].id)
        time.sleep(0.1)
with imports.worker(lambda job: print(job.text(), job.bundle_counts)):
    imports.wait(key=bundle.name)
