/* sign_in.h: the requests to /console/session.
 *
 *     GET      who is signed in, and whether anybody must; it also signs in a proxy's person
 *     POST     sign in: {"user", "password"} or {"token"}
 *     PUT      extend the session; the page does this while it is in use
 *     DELETE   sign out */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_SIGN_IN_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_SIGN_IN_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/console/proxy_login.h"
#include "broker/gateway/doors/console/sessions.h"
#include "broker/base/throttle.h"

struct sign_ins {
    struct logins *logins;
    struct sessions sessions;
    struct throttle throttle;
    struct proxy_login_config proxy;
};

void console_sign_in_handle(struct sign_ins *all, struct call *call);

#endif
