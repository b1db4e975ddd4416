/* http_date.h: read the date in a header. Each protocol accepts its own set of forms. */
#ifndef HF_BROKER_GATEWAY_CODEC_HTTP_DATE_H
#define HF_BROKER_GATEWAY_CODEC_HTTP_DATE_H

#include <stdbool.h>
#include <time.h>

enum http_date_form {
    HTTP_DATE_STANDARD = 1, /* Thu, 24 Dec 2026 12:00:00 GMT */
    HTTP_DATE_OBSOLETE = 2, /* the two other forms of RFC 9110 */
    HTTP_DATE_MAIL = 4,     /* the standard form with UTC or an offset instead of GMT */
    HTTP_DATE_COMPACT = 8   /* 20261224T120000Z */
};

/* `forms` is a sum of enum http_date_form. False: the text has none of them. */
bool http_date_read(const char *text, unsigned forms, time_t *out);

#endif
