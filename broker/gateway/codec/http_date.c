/* http_date.c: see http_date.h. */
#include "broker/gateway/codec/http_date.h"

static const struct {
    enum http_date_form form;
    const char *format;
} formats[] = {
    {HTTP_DATE_COMPACT, "%Y%m%dT%H%M%SZ"},
    {HTTP_DATE_STANDARD, "%a, %d %b %Y %H:%M:%S GMT"},
    {HTTP_DATE_MAIL, "%a, %d %b %Y %H:%M:%S UTC"},
    {HTTP_DATE_MAIL, "%a, %d %b %Y %H:%M:%S %z"},
    {HTTP_DATE_OBSOLETE, "%A, %d-%b-%y %H:%M:%S GMT"},
    {HTTP_DATE_OBSOLETE, "%a %b %d %H:%M:%S %Y"},
};

bool http_date_read(const char *text, unsigned forms, time_t *out)
{
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        struct tm parts = {0};
        const char *end = (forms & formats[i].form) != 0
                              ? strptime(text, formats[i].format, &parts)
                              : NULL;
        const long offset_s = parts.tm_gmtoff; /* timegm clears it */

        if (end != NULL && *end == '\0') {
            *out = timegm(&parts) - offset_s;
            return true;
        }
    }
    return false;
}
