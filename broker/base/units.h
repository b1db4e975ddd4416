/* units.h: numbers, durations, times and sizes as people write them: the one reader for flags,
 * the configuration, attributes of queues and JSON. */
#ifndef HF_BROKER_BASE_UNITS_H
#define HF_BROKER_BASE_UNITS_H

#include <inttypes.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct unit {
    const char *name;
    int64_t factor;
};

/* Ended by a NULL name. The first five are those that are written, from the smallest on. */
extern const struct unit unit_durations[]; /* ms, s, m, h, d */
extern const struct unit unit_sizes[]; /* B, KiB, MiB, GiB, TiB; KB ... TB; k ... t */

/* Digits alone, perhaps behind a minus. False: it is none, or out of these bounds. */
bool unit_read_number(const char *text, int64_t low, int64_t high, int64_t *out);

/* A number with at most three decimals, then one of the units, in whatever case and perhaps
 * behind a space. False: it is none, or above `max`. */
bool unit_read(const char *text, const struct unit *units, int64_t max, int64_t *out);

/* What an attribute of a queue counts. */
enum unit_kind {
    UNIT_NONE, /* a word, or things without a unit */
    UNIT_TEXT, /* nothing: any text, as of a label */
    UNIT_MS,
    UNIT_BYTES,
    UNIT_PERCENT,
    UNIT_ANY /* it is not known here, but to a newer node perhaps */
};

enum unit_kind unit_kind_of(const char *setting, size_t len);
/* A number with a unit of that kind: "5m" is five minutes, or 5 MiB. */
bool unit_read_amount(const char *text, enum unit_kind kind, int64_t *out);

/* "500ms", "10s", "1.5m", "2h", "7d", "0". False: not a duration, or beyond 10
 * years. */
bool unit_read_duration(const char *text, int64_t *ms);

/* RFC 3339 ("2031-01-01T00:00:00Z", "...+02:00", fractions of seconds) and what `date` and
 * Python make of it ("+0200", no seconds), or Unix ms; 0 is long ago. False also for Unix
 * seconds, which would be a moment in 1970, so at once. */
bool unit_read_time(const char *text, int64_t *ms);
/* Why it is no time, as "it has no time zone: ..."; NULL: it is nothing like one. */
const char *unit_time_doubt(const char *text);
bool unit_is_seconds(int64_t ms);

/* What to tell a user whose time is such a number. Takes the number twice. */
#define UNIT_SECONDS_FORMAT                                                            \
    "%" PRId64 " looks like Unix seconds: say %" PRId64 "000, or a time like "         \
    "2031-01-01T00:00:00Z"

#endif
