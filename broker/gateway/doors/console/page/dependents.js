// The question about the routes through which a user would keep access.
import { call } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { refresh } from "./route.js";

const SHOWN = 20;

const describe = ({ kind_name, source, target, redrive }) =>
  ({
    subscription: `The subscription of ${target} to the topic ${source}`,
    dead_letter: `The dead-letter target ${target} of ${source}`,
    redrive: `Redrive ${redrive} from ${source} to ${target}`,
    push_target: `The push target ${target} of ${source}`,
    default_user: "The default user of the proxy login, unless the person is removed at the identity provider",
  })[kind_name];

/**
 * Run change(choice). If the cluster says that the user has dependents, list them and repeat it with the answer.
 * `query` has the fields of grant-dependents. A change that `disables` is in effect even before the answer.
 */
export async function withDependents(query, change, disables = false) {
  try {
    return await change(undefined);
  } catch (error) {
    if (error.status !== "HasDependents") {
      throw error;
    }
  }
  const { dependents = [] } = await call("grant-dependents", query);
  const found = dependents.filter(({ kind_name }) => !disables || kind_name !== "default_user");
  const lines = found.slice(0, SHOWN).map(describe);
  if (found.length > SHOWN) {
    lines.push("Further ones, which the CLI lists");
  }
  if (disables) {
    refresh();
  }
  ask({
    title: `${query.user} still has a way to the data`,
    text: [
      disables
        ? "The user is disabled, but these go on working:"
        : "Nothing was changed, because these would go on working:",
      lines.map((line) => [node("br"), node("b", {}, line)]),
    ],
    fields: [
      {
        name: "choice",
        label: "What becomes of them",
        choices: { "": "Choose", keep: "Keep them", remove: "Remove them" },
      },
    ],
    action: "Continue",
    danger: true,
    act: ({ choice }) => {
      if (!choice) {
        throw new Error("Choose to keep or to remove them. Your own services may depend on them.");
      }
      return change(choice);
    },
  });
}
