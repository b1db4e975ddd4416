/* journal.h: what a drill has to tell: its timeline, its warnings, and the reasons for a
 * verdict other than PASS. Only journal_at_ms and journal_record are for other threads
 * than the main one. */
#ifndef HF_BROKER_TOOL_DRILL_JOURNAL_H
#define HF_BROKER_TOOL_DRILL_JOURNAL_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* The most entries of a list in the result. The terminal and --history get all. */
#define JOURNAL_LIST_MAX 1000u

#define JOURNAL_PRINTF(at) __attribute__((format(printf, at, (at) + 1)))

struct journal {
    FILE *out;     /* Gets the timeline as it happens. */
    FILE *history; /* NULL without --history. */
    int64_t began_ms;
    json_t *timeline;
    uint64_t omitted; /* Entries that did not fit into the timeline. */
    json_t *warnings;
    json_t *failures;
    json_t *doubts;
    bool failed;
    bool doubted;
};

/* Borrows both files. */
void journal_init(struct journal *j, FILE *out, FILE *history);
void journal_close(struct journal *j);

/* Real time since the drill began. */
int64_t journal_at_ms(const struct journal *j);

/* Gives a JSON string of one line, with control characters and invalid UTF-8 replaced. */
json_t *journal_text(const char *format, ...) JOURNAL_PRINTF(1);

/* Write a line to the history; takes the object. */
void journal_record(struct journal *j, json_t *event);

/* Each adds a line to the timeline. A warning is repeated with the verdict, a doubt makes
 * that INCONCLUSIVE, and a failure FAIL. The last two return false. */
void journal_note(struct journal *j, const char *format, ...) JOURNAL_PRINTF(2);
void journal_warn(struct journal *j, const char *format, ...) JOURNAL_PRINTF(2);
bool journal_doubt(struct journal *j, const char *format, ...) JOURNAL_PRINTF(2);
bool journal_fail(struct journal *j, const char *format, ...) JOURNAL_PRINTF(2);

/* "PASS", "FAIL" or "INCONCLUSIVE". */
const char *journal_verdict(const struct journal *j);

#endif
