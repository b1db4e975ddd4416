/* proxy_login.h: the console takes its login from a proxy that has signed the person in.
 *
 * The gateway believes the proxy's header only on a connection from a trusted proxy, and only with
 * the secret that they share. It then logs in with a derived token (base/proxy_key.h): that of the
 * user with the person's name, as it is spelled or in lower case, or else that of the default user.
 *
 * When the page loads, it asks for its session, and the gateway tries these users. The response has
 * a code for that person and the user that worked, which the page sends with every call. The code
 * selects the user, so no gateway keeps any state. It is also the CSRF token: the proxy adds its
 * headers to the requests that another site causes too, but that site cannot read the code.
 *
 * A code does not expire. So every request names its person to the node, which rejects it if that
 * person's own user is disabled, or if the person has a user and acts as another one. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_PROXY_LOGIN_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_PROXY_LOGIN_H

#include "broker/base/proxy_key.h"
#include "broker/gateway/doors/console/sessions.h"

struct proxy_login_config {
    const char *header; /* NULL: the feature is off */
    const char *secret;
    const char *key_secret;
    const char *default_user; /* may be NULL */
};

/* The users that a person may act as, in the order in which they are tried. */
enum proxy_choice {
    PROXY_OWN_USER,
    PROXY_LOWER_CASE_USER,
    PROXY_DEFAULT_USER,
    PROXY_CHOICES
};

struct proxy_login {
    char user[LIMIT_USER + 1];
    char token[PROXY_KEY_BYTES];
    char code[SESSION_CODE_BYTES];
};

/* Set http->person if the request names one and can be believed. Returns NULL, or why it names one
 * that cannot. */
const char *proxy_login_identify(const struct proxy_login_config *config,
                                 struct http_request *http);

/* False: the person cannot have such a user. Only the cluster knows whether the token is valid. */
bool proxy_login_derive(const struct proxy_login_config *config, const char *person,
                        enum proxy_choice choice, struct proxy_login *out);

/* The token that the request's code selects for http->person, in its arena, or NULL. Sets
 * http->shares_user. */
const char *proxy_login_token(const struct proxy_login_config *config,
                              struct http_request *http);

#endif
