// The cluster words its errors and explanations for programs and the CLI. This rewords them for the page.
import { sentence, withLocalTimes } from "./format.js";

/** Commands of the CLI, by their beginning, and what to do here instead. The first that matches is used. */
const INSTEAD = Object.entries({
  reclaim: "click Release beside the message",
  "schedule fire": "click Deliver now beside the message",
  "failed retry": "click Retry beside it under Dead letters",
  "job retry": "click Retry beside it under Dead letters",
  "failed list --retrying": "open Retrying under Scheduled",
  "failed list": "open Dead letters",
  replay: "click Deliver again",
  "queue resume --group": "open the group under Groups, and click Resume the group",
  "queue resume": "click Resume",
  "push show": "open Push under Delivery",
  "push resume": "click Resume push or Try now under Delivery",
  "bundle list": "open Bundles",
  "bundle release": "click Release on the bundle's page",
  "bundle cancel": "click Cancel on the bundle's page",
  "policy list": "open Policies on the list of queues",
  "topic undecided": "open the topic's Undecided tab",
  "cluster upgrade": "click Raise the level on the cluster's page",
  explain: "click “Why is it not delivered?”",
});

function withButtons(text) {
  return text
    .replace(/ \((?:--[a-z-]+|holdfast [^)]*)\)/g, "")
    .replace(/(\b(?:run|use|see|or|with) )'holdfast ([^']*)'/g, (whole, verb, command) => {
      const words = command.replace(/^queue resume \S+ /, "queue resume "); // without the queue's name
      const instead = INSTEAD.find(([start]) => words.startsWith(start))?.[1];
      return instead ? `${{ "or ": "or ", "with ": "when you " }[verb] ?? ""}${instead}` : whole;
    });
}

export const explanationText = (text) => text && withButtons(withLocalTimes(text));

/** `labels` has the labels of a form's fields by their names. An error begins with the path of its field. */
function causeOf({ message, status }, labels) {
  const text = status === "AuthFailed" ? message.replace(/^\S+:\d+: /, "") : message; // without the node's address
  return explanationText(text)
    .replace(/^(entries\[\d+\]|template)\./, "")
    .replace(/^[a-z]+_[a-z_]+(?= )/, (name) => (labels[name] ? `“${labels[name]}”` : name));
}

/** An error of an action. `done` says how much a bulk change had done before it. */
export function explain(error, labels = {}) {
  const cause = sentence(causeOf(error, labels));
  if (error.done) {
    return `${error.done}, and was then interrupted. ${cause}`;
  }
  const doubt = error.http === 0 || error.http === 504;
  return cause + (doubt ? ". The action may have succeeded. Check before you try again." : "");
}

/** An error of a request that changes nothing. */
export const errorText = (error) => sentence(causeOf(error, {}));
