"""An import with a progress bar and a final step. If it is killed, start it again: no row is sent twice."""

import holdfast_client as holdfast

client = holdfast.Client()
rows, imports = client.queue("rows"), client.queue("imports")
rows.ensure(max_failures=100, max_crashes=3)
imports.ensure(keep_finished=7 * 86400)

bundle = imports.bundle("prices-march")  # The name and the dedup ids are the same at every start.
bundle.open(require_success=True)
for first in range(0, 100, 25):
    parts = [holdfast.Outgoing(json=n, dedup_id=f"{bundle.name}/{n}", bundle=bundle) for n in range(first, first + 25)]
    rows.send_batch(parts)
bundle.close("build the index")

with (
    rows.worker(lambda row: print("row", row.json())),
    imports.worker(lambda job: print(job.text(), "of", job.attributes["bundle_succeeded"], "rows")),
):
    while (status := bundle.status()).state == holdfast.BundleState.CLOSED:
        print(f"[{'#' * (50 * status.succeeded // status.total):50}]", "stuck" if status.stuck else "")
        imports.wait(key=bundle.name, timeout=1)
    print("the import is", imports.wait(key=bundle.name).state.name.lower())
