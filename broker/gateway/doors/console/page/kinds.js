// The kinds of a queue's jobs: what each has done, and which ones no worker takes. The kind of a job is its tag.
import { call } from "./call.js";
import { count, span } from "./format.js";
import { notice, soft, table } from "./parts.js";

/** A busy queue always has ready jobs, so the leader is asked only when one has waited for a while. */
const WAITED_MS = 2000;

const nameOf = ({ tag, tag_base64 }) => tag ?? `${tag_base64} (base64)`;

export async function unservedNotice({ name, oldest_ready = 0 }) {
  const { unserved = [] } = oldest_ready < WAITED_MS ? {} : await call("explain", { queue: name });
  return (
    unserved.length > 0 &&
    notice(
      "warn",
      `No worker takes the kind${unserved.length > 1 ? "s" : ""} ${unserved.map(nameOf).join(", ")}. `,
      "Those jobs wait until one does.",
    )
  );
}

export async function kinds({ name }) {
  const { kinds: all = [] } = await call("queue-kinds", { queue: name });
  return [
    table({
      label: "Kinds",
      items: all.map((one) => ({ ...one, key: nameOf(one) })),
      key: "key",
      none: "No job with a tag has run since the leader started.",
      columns: [
        ["Kind", nameOf, "long"],
        ["Done", ({ succeeded }) => count(succeeded), "number"],
        ["Failed attempts", ({ failed }) => count(failed), "number"],
        ["Mean run time", ({ runs, run_ms }) => (runs ? span(run_ms / runs) : "–"), "number"],
      ],
    }),
    all.length > 0 && soft("These are counted since the leader started, for up to 256 kinds of a queue."),
  ];
}
