/* pusher.h: delivers queues to HTTP endpoints. This is all that the rest of the gateway sees of
 * this folder; README.md there says how the parts work together. */
#ifndef HF_BROKER_GATEWAY_PUSH_PUSHER_H
#define HF_BROKER_GATEWAY_PUSH_PUSHER_H

#include "broker/gateway/push/allow.h"
#include "broker/gateway/push/history.h"

struct logins;
struct mns_key;
struct pusher;
struct uv_loop_s;

/* The strings are borrowed until pusher_close. */
struct pusher_config {
    struct uv_loop_s *loop;
    struct logins *logins;
    const char *allow_path;  /* NULL: push nothing, and tell the cluster why */
    const char *key_secret;  /* "": only unsigned targets are delivered */
    struct mns_key *mns_key; /* borrowed; NULL: only unsigned MNS formats */
    bool shows_secrets;      /* tell the cluster the signing secrets, for development */
    bool has_no_login;       /* the cluster would reject the gateway's own requests */
    const char
        *listen[4];      /* the gateway's addresses, the HTTP port's first; or "off" */
    size_t requests_max; /* open at once; each needs a file descriptor */
};

/* NULL: `error` says why, such as a mistake in the allow-list. */
struct pusher *pusher_open(const struct pusher_config *config,
                           struct config_error *error);
/* Call it after pusher_abort and logins_close. The loop must run once more. Accepts NULL. */
void pusher_close(struct pusher *p);

/* Read the allow-list again. If it has a mistake, log that and keep the old one. */
void pusher_reload(struct pusher *p);

/* Call between logins_read and logins_write. Returns the monotonic time of the next turn. */
int64_t pusher_turn(struct pusher *p);

/* Take no new messages. Open requests are aborted 10 s after the first call. */
void pusher_stop(struct pusher *p);
/* Stop, abort the open requests now, and release their messages. Accepts NULL. */
void pusher_abort(struct pusher *p);
/* After a stop: is a request open or a message being settled? After an abort this is true for
 * at most a second. */
bool pusher_is_busy(const struct pusher *p);

/* Would this gateway deliver the queue to the URL in a format of MNS? If not, `why` gets a
 * sentence that names the option to change. The addresses of a host name are checked only when
 * the gateway connects. */
bool pusher_permits_mns(struct pusher *p, struct slice queue, const char *url,
                        char *why, size_t size);

/* The name under which this gateway reports to the cluster. */
const char *pusher_name(const struct pusher *p);
const char *pusher_key_secret(const struct pusher *p);
/* NULL: the gateway knows no target of this queue. Borrowed until the next turn. */
const struct push_history *pusher_history(const struct pusher *p, struct slice queue);
/* Append the metrics in the text format of Prometheus. */
void pusher_metrics(const struct pusher *p, struct op_buffer *out);

#endif
