/* answer.c: see answer.h. */
#include "broker/gateway/push/answer.h"

#include "broker/base/invisible.h"
#include "proto/encoding.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define RETRY_AFTER_MIN_S 1
#define RETRY_AFTER_MAX_S 3600

/* Seconds, or a date in one of the three forms of RFC 9110. 0: it is neither. */
static int64_t retry_after_ms(const char *text, int64_t now_ms)
{
    static const char *const dates[] = {"%a, %d %b %Y %H:%M:%S GMT",
                                        "%A, %d-%b-%y %H:%M:%S GMT",
                                        "%a %b %d %H:%M:%S %Y"};
    bool valid = text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
    int64_t seconds = valid ? strtoll(text, NULL, 10) : 0; /* saturates */

    for (size_t i = 0; !valid && i < sizeof dates / sizeof dates[0]; i++) {
        struct tm parts = {0};
        const char *end = strptime(text, dates[i], &parts);

        valid = end != NULL && *end == '\0';
        seconds = valid ? timegm(&parts) - now_ms / 1000 : 0;
    }
    if (!valid) {
        return 0;
    }
    seconds = seconds < RETRY_AFTER_MIN_S ? RETRY_AFTER_MIN_S : seconds;
    return 1000 * (seconds > RETRY_AFTER_MAX_S ? RETRY_AFTER_MAX_S : seconds);
}

/* The status and the first line of the text, which is untrusted. */
static void write_reason(const struct push_answer *a, char out[PUSH_REASON_BYTES])
{
    const char *line = a->text + strspn(a->text, " \t\r\n");
    struct slice rest = slice_of(line, strcspn(line, "\r\n"));
    size_t len = 0;

    if (a->status != 0) {
        len = (size_t)snprintf(out, PUSH_REASON_BYTES, rest.len > 0 ? "%u " : "%u",
                               a->status);
    }
    while (rest.len > 0) {
        uint32_t code;
        unsigned taken = encoding_utf8_next(rest, &code);
        bool shown = taken > 0 && !invisible_is_control(code);
        struct slice piece = shown ? slice_of(rest.data, taken) : slice_text("?");

        if (len + piece.len >= PUSH_REASON_BYTES) {
            break;
        }
        memcpy(out + len, piece.data, piece.len);
        len += piece.len;
        taken = taken > 0 ? taken : 1;
        rest = slice_of(rest.data + taken, rest.len - taken);
    }
    out[len] = '\0';
}

/* Would the endpoint answer every message in this way? */
static bool is_endpoint_fault(unsigned status)
{
    return status == 0 || status / 100 == 3 || status == 401 || status == 403 ||
           status == 404 || status == 405 || status == 410 || status == 502 ||
           status == 504;
}

void push_answer_judge(const struct push_answer *answer,
                       const struct push_settings *settings, int64_t now_ms,
                       struct push_ruling *out)
{
    const unsigned status = answer->status;

    *out = (struct push_ruling){0};
    write_reason(answer, out->reason);
    if (!answer->left) {
        out->outcome = PUSH_OUTCOME_UNSENT;
    } else if (status / 100 == 2) {
        out->outcome = PUSH_OUTCOME_ACK;
    } else if (status != 0 &&
               (answer->rejects || push_settings_rejects(settings, status))) {
        out->outcome = PUSH_OUTCOME_REJECT;
    } else {
        bool busy = status == 429 || status == 503;

        out->outcome = busy ? PUSH_OUTCOME_RELEASE : PUSH_OUTCOME_FAIL;
        out->counts = busy || is_endpoint_fault(status);
        out->retry_after_ms =
            status != 0 ? retry_after_ms(answer->retry_after, now_ms) : 0;
    }
}

const char *push_outcome_label(enum push_outcome outcome)
{
    static const char *const labels[] = {
#define X(name, label) label,
        PUSH_OUTCOMES(X)
#undef X
    };

    return labels[outcome];
}
