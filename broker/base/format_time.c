/* format_time.c: see format_time.h. */
#include "broker/base/format_time.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

void format_time(int64_t ms, char text[FORMAT_TIME])
{
    time_t seconds = (time_t)(ms / 1000);
    struct tm tm;
    size_t len;

    if (gmtime_r(&seconds, &tm) == NULL) {
        snprintf(text, FORMAT_TIME, "%" PRId64, ms);
        return;
    }
    len = strftime(text, FORMAT_TIME, "%Y-%m-%dT%H:%M:%S", &tm);
    snprintf(text + len, FORMAT_TIME - len, ".%03dZ", (int)(ms % 1000));
}
