/* no_effect.c: requests that would succeed without doing what their caller asks for.
 *
 * The leader rejects them on arrival. The state machine accepts them, because a time can pass
 * between this check and the command, and because older logs have such commands. */
#include "broker/daemon/request/dispatch_inside.h"
#include "raftlog/rules/filter_doubt.h"

#include <stdio.h>

static int reject(struct op_error *error, const char *element, const char *message)
{
    error->element = slice_text(element);
    error->message = slice_text(message);
    return HF_E_INVALID_ARGUMENT;
}

static bool has_passed(const struct dispatch *d, struct optional_ms time)
{
    return time.set && time.value <= raftlog_now_ms(d->log);
}

static bool has_wrong_operator(struct slice filter)
{
    char text[LIMIT_FILTER + 1];

    if (filter.len == 0) {
        return false;
    }
    (void)snprintf(text, sizeof text, "%.*s", (int)filter.len,
                   (const char *)filter.data);
    return filter_has_wrong_operator(text);
}

int no_effect_check(const struct dispatch *d, const struct op_request *request,
                    struct op_error *error)
{
    switch (request->op) {
    case OP_PAUSE:
        if (has_passed(d, request->pause.until)) {
            return reject(error, "until",
                          "until is in the past, so the queue would not be paused: "
                          "specify a future time, or none");
        }
        break;
    case OP_TOKEN_CREATE: /* 0 means never. */
        if (has_passed(d, request->token_create.expires_at) &&
            request->token_create.expires_at.value != 0) {
            return reject(error, "expires_at",
                          "expires_at is in the past, so nobody could log in with it: "
                          "specify a future time, or none");
        }
        break;
    /* A receive is not checked. Its tag may really be "R & D", and it has no `force`. */
    case OP_REDRIVE_START:
        if (has_wrong_operator(request->redrive_start.filter)) {
            return reject(error, "filter",
                          "filter would match no message: to match any of several "
                          "tags, write 'a || b'");
        }
        break;
    case OP_TOPIC_SEARCH:
        if (request->topic_search.from.set && request->topic_search.to.set &&
            request->topic_search.to.value < request->topic_search.from.value) {
            return reject(error, "to", "to is earlier than from: swap them");
        }
        break;
    default:
        break;
    }
    return HF_OK;
}
