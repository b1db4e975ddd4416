/* format_time.h: a time in the form of RFC 3339. */
#ifndef HF_BROKER_BASE_FORMAT_TIME_H
#define HF_BROKER_BASE_FORMAT_TIME_H

#include <stdint.h>

/* The 28 characters of "2031-01-01T00:00:00.000Z" and the zero fit. */
#define FORMAT_TIME 32
void format_time(int64_t ms, char text[FORMAT_TIME]);

#endif
