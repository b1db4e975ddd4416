/* sessions.h: who is signed in to the console. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_SESSIONS_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_SESSIONS_H

#include "broker/gateway/codec/encode.h"

#include <stdbool.h>
#include <stdint.h>

#define SESSIONS        256u
#define SESSION_TEXT    HEX_BYTES(16)
#define SESSION_IDLE_MS (8 * 3600 * 1000)

struct session {
    char id[SESSION_TEXT];   /* in the cookie */
    char code[SESSION_TEXT]; /* for the page alone */
    char user[130];          /* "": the cluster asks nobody who they are */
    char login[260];         /* for logins_find; "" = this place is free */
    int64_t used_ms;
};

struct sessions {
    struct session list[SESSIONS];
};

/* The oldest one gives way when there are too many. NULL: the system has no random bytes. */
struct session *console_session_begin(struct sessions *s);
/* NULL: there is none, or it was idle for too long. */
struct session *console_session_find(struct sessions *s, const char *id);
void console_session_end(struct session *session);

#endif
