/* sessions.h: the session that a request belongs to.
 *
 * A session is normally a sign-in stored in the cluster, and the cookie is its secret. Every
 * gateway can log in with that, and the nodes decide when it ends.
 *
 * If the cluster cannot store it (without logins or without a leader), the session is
 * local: the cookie is a random id, and only this gateway knows its login.
 *
 * Behind a proxy that signs people in, a session belongs to the person who began it. The browser's
 * cookie then has other random digits than the session's, which follow from those, the person and the
 * proxy's secret. So for the next person who uses that browser, the cookie names no session. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_SESSIONS_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_SESSIONS_H

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/net/http.h"
#include "proto/sign_in_secret.h"

#define SESSION_COOKIE      "holdfast-"
#define SESSION_CODE_HEADER "X-Holdfast-Code"
#define SESSION_CODE_BYTES  HEX_BYTES(16)
#define SESSION_LOGIN_BYTES 260u

/* Zero-initialise. */
struct sessions {
    struct local_session *local; /* the least recently used first */
    const char *proxy_secret;    /* borrowed; needed if requests have a person */
};

struct session {
    char cookie[SIGN_IN_SECRET_BYTES];
    char browser_cookie[SIGN_IN_SECRET_BYTES]; /* only after console_session_draw */
    char user[LIMIT_USER + 1];                 /* "": the cluster has no logins */
    char login[SESSION_LOGIN_BYTES];           /* for logins_find */
    bool local;
};

void console_sessions_done(struct sessions *s);

/* Give a session that has its `user` a new cookie. False: the system has no random bytes. */
bool console_session_draw(const struct sessions *s, const struct http_request *http,
                          struct session *session, bool local);
/* Remember a local session. At a limit, the same user's oldest one ends. False: no memory. */
bool console_session_keep(struct sessions *s, const struct session *session);
void console_session_forget(struct sessions *s, const struct session *session);

/* Call proxy_login_identify first. False: the request has no session cookie.
 * Only the cluster knows whether it is still valid. */
bool console_session_of(struct sessions *s, struct http_request *http,
                        struct session *out);
/* The name of this console's cookie, in the request's arena. Browsers share cookies among the
 * ports of a host, so the name depends on the console's URL. */
const char *console_session_cookie_name(struct http_request *http);
/* The CSRF token, which the page sends in a header. It is derived from the cookie. */
void console_session_code(const struct session *session, char out[SESSION_CODE_BYTES]);
bool console_session_has_code(const struct session *session,
                              const struct http_request *http);

#endif
