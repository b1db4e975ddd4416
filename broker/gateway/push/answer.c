/* answer.c: see answer.h. */
#include "broker/gateway/push/answer.h"

#include "broker/gateway/codec/http_date.h"
#include "broker/gateway/push/reason.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#define RETRY_AFTER_MIN_S 1
#define RETRY_AFTER_MAX_S 3600

/* The value of a header line if it has this name, without the blanks around it; else absent. */
static struct slice value_of(const char *line, size_t len, const char *name)
{
    size_t at = strlen(name);

    if (len <= at || line[at] != ':' || strncasecmp(line, name, at) != 0) {
        return (struct slice){0};
    }
    for (at++; at < len && (line[at] == ' ' || line[at] == '\t'); at++) {
    }
    while (len > at && (unsigned char)line[len - 1] <= ' ') {
        len--;
    }
    return slice_of(line + at, len - at);
}

static void copy_value(char *to, size_t size, struct slice value)
{
    if (value.data != NULL) {
        (void)snprintf(to, size, "%.*s", (int)value.len, (const char *)value.data);
    }
}

static void read_keep_alive(struct push_answer *answer, struct slice value)
{
    char text[64];
    const char *at;

    copy_value(text, sizeof text, value);
    at = value.data != NULL ? strcasestr(text, "timeout=") : NULL;
    if (at != NULL) {
        const long seconds = strtol(at + strlen("timeout="), NULL, 10);

        answer->keep_alive_s = seconds < 1         ? 1
                               : seconds > INT_MAX ? INT_MAX
                                                   : (int)seconds;
    }
}

void push_answer_read_header(struct push_answer *answer, const char *line, size_t len)
{
    struct slice outcome = value_of(line, len, "Holdfast-Outcome");

    copy_value(answer->retry_after, sizeof answer->retry_after,
               value_of(line, len, "Retry-After"));
    copy_value(answer->location, sizeof answer->location,
               value_of(line, len, "Location"));
    read_keep_alive(answer, value_of(line, len, "Keep-Alive"));
    if (outcome.len == strlen("reject") &&
        strncasecmp((const char *)outcome.data, "reject", outcome.len) == 0) {
        answer->rejects = true;
    }
}

/* Seconds, or a date in one of the three forms of RFC 9110. 0: it is neither. */
static int64_t retry_after_ms(const char *text, int64_t now_ms)
{
    int64_t seconds;
    time_t date;

    if (text[0] != '\0' && text[strspn(text, "0123456789")] == '\0') {
        seconds = strtoll(text, NULL, 10); /* saturates */
    } else if (http_date_read(text, HTTP_DATE_STANDARD | HTTP_DATE_OBSOLETE, &date)) {
        seconds = date - now_ms / 1000;
    } else {
        return 0;
    }
    seconds = seconds < RETRY_AFTER_MIN_S ? RETRY_AFTER_MIN_S : seconds;
    return 1000 * (seconds > RETRY_AFTER_MAX_S ? RETRY_AFTER_MAX_S : seconds);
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
    push_reason_write(answer, settings->url, out->reason);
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
