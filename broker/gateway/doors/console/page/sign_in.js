// The form for a user's password or a token.
import { perform } from "./action.js";
import { me, session } from "./call.js";
import { field } from "./dialog.js";
import { node } from "./dom.js";
import { notice, soft } from "./parts.js";
import { errorText } from "./wording.js";

export function signInForm(then) {
  const onsubmit = (event) => {
    const error = event.target.querySelector("[role=alert]");
    event.preventDefault();
    const signIn = async () => {
      error.replaceChildren();
      const { user, password, token } = Object.fromEntries(new FormData(event.target));
      await session("POST", { user: user.trim(), password, token: token.trim() });
      await then();
    };
    perform(event.target.querySelector("button"), signIn).catch((refusal) => error.replaceChildren(errorText(refusal)));
  };
  return node(
    "form",
    { onsubmit },
    me.person &&
      notice(
        "bad",
        me.user
          ? `The session of ${me.person} has ended. Reload the page to sign in again.`
          : `You are signed in as ${me.person}, but no user of the cluster is set up for you. Ask an administrator.`,
      ),
    soft("Use your cluster user name and password, or a token."),
    field({ name: "user", label: "User", autocomplete: "username" }),
    field({ name: "password", label: "Password", type: "password", autocomplete: "current-password" }),
    field({ name: "token", label: "Or a token", type: "password" }),
    node("p", { class: "notice bad", role: "alert" }),
    node("button", { class: "primary" }, "Sign in"),
  );
}
