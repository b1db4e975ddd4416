// What the pages of a queue and of a topic show while it is frozen.
import { call, may } from "./call.js";
import { ask } from "./dialog.js";
import { time } from "./format.js";
import { badge, button, notice } from "./parts.js";

export const frozenBadge = ({ frozen_at }) => frozen_at && [" ", badge("frozen", "bad")];

/** `kind` is "queue" or "topic". */
export const frozenNotice = (kind, { name, frozen_at, frozen_reason }) =>
  frozen_at &&
  notice(
    "bad",
    "Frozen since ",
    time(frozen_at),
    `: the ${kind} keeps its messages, but rejects all requests. `,
    frozen_reason && `Reason: ${frozen_reason}. `,
    `An administrator can thaw it, delete it, or save its messages with "holdfast ${kind} export ${name}".`,
  );

function thaw(kind, name) {
  ask({
    title: `Thaw ${name}?`,
    text: `If the ${kind} was frozen because of a bug in Holdfast, upgrade all nodes first. Otherwise the bug can stop the cluster again.`,
    confirm: name,
    action: "Thaw",
    act: () => call("thaw", { [kind]: name }).then(() => `Thawed ${name}.`),
  });
}

export const thawButton = (kind, { name, frozen_at }) =>
  frozen_at && may("cluster") && button("Thaw", () => thaw(kind, name));
