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

/* The largest of those five units in which `value` is a whole number. */
const struct unit *unit_for(int64_t value, const struct unit *units);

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

/* "0", or terms with falling units: "500ms", "1.5m", "7d", "1h30m", "2h 5min", and whatever
 * Go prints ("30m0s", "1.000000001s"). Rounded up to milliseconds. False: not a duration, or
 * beyond 10 years. */
bool unit_read_duration(const char *text, int64_t *ms);
/* Why that failed, as a phrase that follows the value or its name: "is longer than ...".
 * `text` may be NULL. */
const char *unit_duration_problem(const char *text);
/* The same syntax for a caller that has its own bounds. The result stops at INT64_MAX. */
bool unit_read_long_duration(const char *text, int64_t *ms);
/* Whether the text would be a duration, but has the unit M. No duration may have it, because some
 * programs mean minutes by it and others months. */
bool unit_is_ambiguous(const char *text);
/* Whether JSON must give the attribute or field of this name with a unit. Most other brokers count in
 * seconds, and here that mistake would delete data a thousand times too early. */
bool unit_is_required(const char *setting);
/* Copy a list of waits (`retry_steps`), with each duration as the whole number and single
 * unit that nodes read: "1.5s 1m30s" becomes "1500ms 90s". Other words stay as they are.
 * False: the list is empty or does not fit. */
bool unit_simplify_waits(const char *text, char *out, size_t size);

/* RFC 3339 ("2031-01-01T00:00:00Z", "...+02:00", fractions of seconds) and what `date` and
 * Python make of it ("+0200", no seconds), or Unix ms; 0 is long ago. False also for Unix
 * seconds, which would be a moment in 1970, so at once. */
bool unit_read_time(const char *text, int64_t *ms);
/* Why it is no time, as "it has no time zone: ..."; NULL: it is nothing like one. */
const char *unit_time_doubt(const char *text);
bool unit_is_seconds(int64_t ms);

/* What to tell a user whose time is such a number. Takes the number twice. */
#define UNIT_SECONDS_FORMAT                                                            \
    "%" PRId64 " looks like Unix seconds: write %" PRId64 "000, or a time like "       \
    "2031-01-01T00:00:00Z"

#endif
