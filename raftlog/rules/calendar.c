/* calendar.c: reading a calendar, and the next time that fits it.
 *
 * Local times are seconds since 1970 as if local time were UTC, so that the search for
 * the next one knows nothing of zones; what a local time means is decided afterwards.
 */
#include "raftlog/rules/calendar.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define DAY_S 86400
/* 29 February may be eight years away. */
#define YEARS_MAX 9
/* Changes of the clock that one search goes through: some zones have four a year. */
#define CHANGES_MAX 64
/* How far back a former offset may still matter: no clock was ever set back further. */
#define LOOK_BACK_S (2 * DAY_S)

/* ---- reading ---- */

struct field_rule {
    const char *name;
    int low;
    int high;
    const char *names; /* three letters each, from `low` on */
};

enum { DAY = 3, MONTH = 4, WEEKDAY = 5 };

#define LAST_DAY 1u /* there is no day 0 */

static const struct field_rule field_rules[6] = {
    {"second", 0, 59, NULL},
    {"minute", 0, 59, NULL},
    {"hour", 0, 23, NULL},
    {"day of the month", 1, 31, NULL},
    {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
    {"day of the week", 0, 7, "sunmontuewedthufrisat"},
};

struct item {
    const char *at;
    const char *end;
    const struct field_rule *rule;
    unsigned reading;
};

static bool read_number(struct item *i, int *out)
{
    const char *begin = i->at;
    int n = 0;

    while (i->at < i->end && *i->at >= '0' && *i->at <= '9' && i->at - begin < 4) {
        n = n * 10 + (*i->at++ - '0');
    }
    *out = n;
    return i->at != begin;
}

static bool read_value(struct item *i, int *out)
{
    if (i->rule->names != NULL && i->end - i->at >= 3) {
        for (int n = 0; i->rule->names[3 * n] != '\0'; n++) {
            if (strncasecmp(i->at, i->rule->names + 3 * n, 3) == 0) {
                i->at += 3;
                *out = i->rule->low + n;
                return true;
            }
        }
    }
    return read_number(i, out) && *out >= i->rule->low && *out <= i->rule->high;
}

/* As many as the field has values: every 60th minute is once an hour, as it was meant. */
static int steps_max(const struct field_rule *rule)
{
    return rule == &field_rules[WEEKDAY] ? 7 : rule->high - rule->low + 1;
}

/* One item of a list; NULL, or what is wrong. */
static const char *read_item(struct item *i, uint64_t *mask)
{
    bool star = i->at < i->end && *i->at == '*';
    int low = i->rule->low;
    int high = i->rule->high;
    int step = 1;

    if ((i->reading & CALENDAR_CRONTAB) != 0 && i->rule == &field_rules[DAY] &&
        i->end - i->at == 1 && (*i->at == 'L' || *i->at == 'l')) {
        *mask |= LAST_DAY;
        return NULL;
    }
    if (star) {
        i->at++;
        high = high == 7 ? 6 : high;
    } else {
        if (!read_value(i, &low)) {
            return "is not a valid number, a range or *";
        }
        high = low;
        if (i->at < i->end && *i->at == '-') {
            i->at++;
            if (!read_value(i, &high)) {
                return "has a range without a valid end";
            }
            if (high < low) {
                return "has a range that runs backwards: split it in two with a comma";
            }
        } else if (i->at < i->end && *i->at == '/') {
            return "has a step after a single number: write a-b/n or */n";
        }
    }
    if (i->at < i->end && *i->at == '/') {
        i->at++;
        if (!read_number(i, &step) || step < 1) {
            return "has a step that is not a positive number";
        }
        /* It would come each time that the field begins anew. */
        if ((i->reading & CALENDAR_NEW) != 0 && step > steps_max(i->rule)) {
            return "has a step larger than its range: specify the interval with "
                   "`every`, such as 90m";
        }
    }
    if (i->at != i->end) {
        return "is not a valid number, a range or *";
    }
    for (int n = low; n <= high; n += step) {
        *mask |= 1ull << n;
    }
    return NULL;
}

/* Such as "monday" or "sept". */
static bool has_long_name(struct slice text)
{
    unsigned letters = 0;

    for (uint32_t i = 0; i < text.len && letters <= 3; i++) {
        int lower = text.data[i] | 0x20;

        letters = lower >= 'a' && lower <= 'z' ? letters + 1 : 0;
    }
    return letters > 3;
}

static const char *read_field(struct slice text, const struct field_rule *rule,
                              unsigned reading, uint64_t *mask)
{
    const char *at = (const char *)text.data;
    const char *end = at + text.len;

    *mask = 0;
    while (at <= end) {
        const char *comma = memchr(at, ',', (size_t)(end - at));
        struct item item = {at, comma != NULL ? comma : end, rule, reading};
        const char *wrong = read_item(&item, mask);

        if (wrong != NULL && rule->names != NULL && has_long_name(text)) {
            return rule == &field_rules[MONTH] ? "has a long name: names have three letters, such as jan"
                                               : "has a long name: names have three letters, such as mon";
        }
        if (wrong != NULL) {
            return wrong;
        }
        at = item.end + 1;
    }
    return NULL;
}

/* ---- words ---- */

#define WORDS_MAX 7 /* one more than there can be */

static bool is_between(uint8_t c, unsigned reading)
{
    return c == ' ' || c == '\t' ||
           ((reading & CALENDAR_CRONTAB) != 0 && (c == '\r' || c == '\n'));
}

static int split(struct slice text, unsigned reading, struct slice words[WORDS_MAX])
{
    uint32_t at = 0;
    int count = 0;

    while (count < WORDS_MAX) {
        uint32_t begin;

        while (at < text.len && is_between(text.data[at], reading)) {
            at++;
        }
        begin = at;
        while (at < text.len && !is_between(text.data[at], reading)) {
            at++;
        }
        if (at == begin) {
            break;
        }
        words[count++] = slice_of(text.data + begin, at - begin);
    }
    return count;
}

/* What crontab has for the usual ones; NULL: no such name. */
static const char *nickname(struct slice word)
{
    static const char *const names[][2] = {
        {"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}, {"@monthly", "0 0 1 * *"},
        {"@weekly", "0 0 * * 0"}, {"@daily", "0 0 * * *"},    {"@midnight", "0 0 * * *"},
        {"@hourly", "0 * * * *"},
    };

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (word.len == strlen(names[i][0]) &&
            strncasecmp((const char *)word.data, names[i][0], word.len) == 0) {
            return names[i][1];
        }
    }
    return NULL;
}

static bool has_any(struct slice word, const char *of)
{
    for (uint32_t i = 0; i < word.len; i++) {
        if (word.data[i] != '\0' && strchr(of, word.data[i]) != NULL) {
            return true;
        }
    }
    return false;
}

/* What other calendars have and this one has not, or counts otherwise: copied from there it
 * would mean something else. NULL: nothing of the kind. */
static const char *foreign(const struct slice *words, int count, unsigned reading)
{
    if (count > 0 && words[0].data[0] == '@' && (reading & CALENDAR_CRONTAB) != 0) {
        return "the supported @ names are @yearly, @monthly, @weekly, @daily and "
               "@hourly; specify an interval with `every`";
    }
    if (count > 0 && has_any(words[0], "=")) {
        return "a cron expression cannot contain the time zone: specify it with "
               "`zone`";
    }
    for (int i = 0; i < count; i++) {
        if (has_any(words[i], "?")) {
            return "? is Quartz or AWS syntax, where weekday 1 is Sunday and AWS has "
                   "years but no seconds: write * and check the fields";
        }
        if (has_any(words[i], "#")) {
            return "# is not supported: specify the days, such as 8-14 for the "
                   "second week";
        }
    }
    return NULL;
}

static const char *wrong_count(int count, unsigned reading)
{
    if (count > 6) {
        return "a cron expression has at most six fields: second minute hour day "
               "month weekday; leave out the command of a crontab line";
    }
    if ((reading & CALENDAR_CRONTAB) != 0) {
        return "a cron expression has five or six fields: [second] minute hour day "
               "month weekday";
    }
    return count == 5 ? "a cron expression has six fields: put the second first, as "
                        "in `0 30 8 * * mon` for `30 8 * * mon`"
                      : "a cron expression has six fields: second minute hour day "
                        "month weekday";
}

/* Words that look right and are not: the message shows what was read. */
static void say_field(const struct field_rule *rule, struct slice word, const char *wrong,
                      char why[CALENDAR_WHY])
{
    char shown[24];
    size_t len = word.len < sizeof shown - 1 ? word.len : sizeof shown - 1;

    for (size_t i = 0; i < len; i++) {
        shown[i] = word.data[i] > ' ' && word.data[i] < 0x7f ? (char)word.data[i] : '?';
    }
    shown[len] = '\0';
    (void)snprintf(why, CALENDAR_WHY, "the %s (%d to %d) %s: %s", rule->name, rule->low,
                   rule->high, wrong, shown);
}

struct fields {
    uint64_t mask[6];
    bool star[6]; /* not "given" */
};

/* Five or six words. */
static bool read_fields(const struct slice *words, int count, unsigned reading,
                        struct fields *f, char why[CALENDAR_WHY])
{
    int first = 6 - count;

    *f = (struct fields){.mask = {1}}; /* five: at second 0 */
    for (int i = first; i < 6; i++) {
        struct slice word = words[i - first];
        const char *wrong = read_field(word, &field_rules[i], reading, &f->mask[i]);

        if (wrong != NULL) {
            say_field(&field_rules[i], word, wrong, why);
            return false;
        }
        f->star[i] =
            word.data[0] == '*' && ((reading & CALENDAR_CRONTAB) != 0 || word.len == 1);
    }
    return true;
}

/* "30 8 * * mon backup" has six words, too, and the month would be blamed. */
static bool ends_with_command(const struct slice *words, int count, unsigned reading)
{
    char ignored[CALENDAR_WHY];
    uint64_t mask;
    struct fields f;

    return count == 6 && (reading & CALENDAR_CRONTAB) != 0 &&
           read_field(words[4], &field_rules[MONTH], reading, &mask) != NULL &&
           read_field(words[5], &field_rules[WEEKDAY], reading, &mask) != NULL &&
           read_fields(words, 5, reading, &f, ignored);
}

bool calendar_parse(struct slice text, unsigned reading, struct calendar *c,
                    char why[CALENDAR_WHY])
{
    bool crontab = (reading & CALENDAR_CRONTAB) != 0;
    struct slice words[WORDS_MAX];
    int count = split(text, reading, words);
    const char *usual = crontab && count == 1 ? nickname(words[0]) : NULL;
    const char *wrong;
    struct fields f;

    if (usual != NULL) {
        count = split(slice_text(usual), reading, words);
    }
    wrong = foreign(words, count, reading);
    if (wrong == NULL && count != 6 && !(crontab && count == 5)) {
        wrong = wrong_count(count, reading);
    }
    if (wrong == NULL && !read_fields(words, count, reading, &f, why)) {
        if (!ends_with_command(words, count, reading)) {
            return false;
        }
        wrong = wrong_count(count + 1, reading);
    }
    if (wrong != NULL) {
        (void)snprintf(why, CALENDAR_WHY, "%s", wrong);
        return false;
    }
    c->seconds = f.mask[0];
    c->minutes = f.mask[1];
    c->hours = (uint32_t)f.mask[2];
    c->days = (uint32_t)f.mask[3];
    c->months = (uint16_t)f.mask[4];
    c->weekdays = (uint8_t)((f.mask[5] | f.mask[5] >> 7) & 0x7f);
    c->any_day = f.star[3];
    c->any_weekday = f.star[5];
    return true;
}

/* ---- searching local times ---- */

/* The lowest bit from `from` on; -1: there is none. */
static int next_bit(uint64_t mask, int from)
{
    mask = from > 63 ? 0 : mask & (UINT64_MAX << from);
    return mask == 0 ? -1 : __builtin_ctzll(mask);
}

/* The first time of a day at or after `from` seconds; -1: there is none. */
static int time_from(const struct calendar *c, int from)
{
    int hour = from / 3600;
    int minute = from / 60 % 60;
    int second = from % 60;
    int h = next_bit(c->hours, hour);
    int m;
    int s;

    if (h < 0) {
        return -1;
    }
    if (h == hour) {
        m = next_bit(c->minutes, minute);
        if (m == minute) {
            s = next_bit(c->seconds, second);
            if (s >= 0) {
                return h * 3600 + m * 60 + s;
            }
            m = next_bit(c->minutes, minute + 1);
        }
        if (m >= 0) {
            return h * 3600 + m * 60 + next_bit(c->seconds, 0);
        }
        h = next_bit(c->hours, hour + 1);
        if (h < 0) {
            return -1;
        }
    }
    return h * 3600 + next_bit(c->minutes, 0) * 60 + next_bit(c->seconds, 0);
}

static bool is_last_day(const struct calendar *c, int64_t days)
{
    int64_t year;
    int month;
    int day = 0;

    if ((c->days & LAST_DAY) != 0) {
        zone_date(days + 1, &year, &month, &day);
    }
    return day == 1;
}

static bool day_fits(const struct calendar *c, int64_t days, int day)
{
    bool by_day = (c->days >> day & 1) != 0 || is_last_day(c, days);
    bool by_weekday = (c->weekdays >> ((days + 4) % 7) & 1) != 0;

    if (c->any_day || c->any_weekday) {
        return by_day && by_weekday; /* `*` fits always, its steps do not */
    }
    return by_day || by_weekday;
}

/* The first local time at or after `from` that fits; -1: there is none. */
static int64_t local_from(const struct calendar *c, int64_t from_s)
{
    int64_t days = from_s / DAY_S;
    int time = (int)(from_s % DAY_S);
    int64_t last;
    int64_t year;
    int month;
    int day;

    zone_date(days, &year, &month, &day);
    last = year + YEARS_MAX;
    while (year <= last) {
        int found;

        if ((c->months >> month & 1) == 0) {
            year += month == 12;
            month = month % 12 + 1;
            days = zone_days(year, month, 1);
            day = 1;
            time = 0;
            continue;
        }
        found = day_fits(c, days, day) ? time_from(c, time) : -1;
        if (found >= 0) {
            return days * DAY_S + found;
        }
        days++;
        time = 0;
        zone_date(days, &year, &month, &day);
    }
    return -1;
}

/* ---- local times to real ones ---- */

/* By the real hours: within each stretch of one offset, what it has. */
static int64_t next_by_hours(const struct calendar *c, const struct zone *z,
                             int64_t from_s)
{
    for (int n = 0; n < CHANGES_MAX; n++) {
        int64_t until_s;
        int32_t offset = zone_offset(z, from_s, &until_s);
        int64_t local = local_from(c, from_s + offset);

        if (local < 0) {
            return -1;
        }
        if (local - offset < until_s) {
            return local - offset;
        }
        from_s = until_s;
    }
    return -1;
}

/* The latest local time that any clock has shown up to this second. */
static int64_t latest_shown(const struct zone *z, int64_t at_s)
{
    int64_t from_s = at_s - LOOK_BACK_S;
    int64_t latest = INT64_MIN;

    for (int n = 0; n < CHANGES_MAX && from_s <= at_s; n++) {
        int64_t until_s;
        int32_t offset = zone_offset(z, from_s, &until_s);
        int64_t shown = (until_s - 1 < at_s ? until_s - 1 : at_s) + offset;

        latest = shown > latest ? shown : latest;
        from_s = until_s;
    }
    return latest;
}

/* By the clock on the wall: a time has come when the clock first shows it, or is past
 * it. */
static int64_t next_by_clock(const struct calendar *c, const struct zone *z,
                             int64_t from_s)
{
    int64_t local = local_from(c, latest_shown(z, from_s - 1) + 1);

    for (int n = 0; n < CHANGES_MAX && local >= 0; n++) {
        int64_t until_s;
        int32_t offset = zone_offset(z, from_s, &until_s);

        if (local - offset < until_s) {
            return local - offset > from_s ? local - offset : from_s;
        }
        from_s = until_s;
    }
    return -1;
}

int64_t calendar_next(const struct calendar *c, const struct zone *z, int64_t after_ms)
{
    int64_t from_s = after_ms / 1000 + 1;
    int64_t found = c->hours == 0xffffff ? next_by_hours(c, z, from_s)
                                         : next_by_clock(c, z, from_s);

    return found < 0 ? 0 : found * 1000;
}
