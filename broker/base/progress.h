/* progress.h: one line on a terminal that shows how far a long command is.
 *
 *     backup: 12.5 MiB of 80.0 MiB (15%), 6.2 MiB/s, 0:02
 *
 * Nothing is written unless the stream is a terminal, or while the process is in the
 * background. The line first appears after half a second (HOLDFAST_PROGRESS_DELAY), so
 * short work shows nothing. A zeroed struct is valid and shows nothing. */
#ifndef HF_BROKER_BASE_PROGRESS_H
#define HF_BROKER_BASE_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* The line is redrawn at most this often. Callers that wait should update as often. */
#define PROGRESS_INTERVAL_MS 250

enum progress_unit { PROGRESS_MESSAGES, PROGRESS_BYTES, PROGRESS_ENTRIES };

struct progress {
    FILE *out; /* NULL: nothing is shown */
    const char *label;
    enum progress_unit unit;
    int64_t began_ms;
    int64_t next_ms; /* earliest time of the next redraw */
    int columns;     /* of the line on the screen, 0 if there is none */
    bool complete;   /* 100% has been drawn */
};

struct progress_amount {
    uint64_t done;
    uint64_t total;   /* 0 if unknown */
    bool has_percent; /* for work that knows its share, but no total */
    unsigned percent;
};

/* Borrows `label`. */
void progress_start(struct progress *p, FILE *out, const char *label,
                    enum progress_unit unit);
bool progress_is_on(const struct progress *p);

/* Cheap enough to call for every step of the work. */
void progress_update(struct progress *p, struct progress_amount amount);
/* The same at a given time of clock_mono_ms. */
void progress_update_at(struct progress *p, struct progress_amount amount,
                        int64_t now_ms);
/* The same as a callback, whose context is a struct progress. */
void progress_report(void *progress, uint64_t done, uint64_t total);

/* Erase the line. Call it before any other output, and at the end. A later update draws
 * the line again. Accepts NULL. */
void progress_clear(struct progress *p);

#endif
