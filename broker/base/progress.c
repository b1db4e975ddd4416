/* progress.c: the progress line. It is drawn with carriage returns and spaces only, which
 * every terminal understands, and never reaches the last column, where it could wrap. */
#include "broker/base/progress.h"

#include "broker/base/units.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define DEFAULT_DELAY_MS 500
#define DEFAULT_COLUMNS  80
#define NUMBER_BYTES     32

static int64_t delay_ms(void)
{
    const char *text = getenv("HOLDFAST_PROGRESS_DELAY");
    int64_t ms = 0;

    return text != NULL && unit_read_duration(text, &ms) ? ms : DEFAULT_DELAY_MS;
}

void progress_start(struct progress *p, FILE *out, const char *label,
                    enum progress_unit unit)
{
    *p = (struct progress){.out = isatty(fileno(out)) ? out : NULL,
                           .label = label,
                           .unit = unit,
                           .began_ms = clock_mono_ms()};
    p->next_ms = p->began_ms + delay_ms();
}

bool progress_is_on(const struct progress *p)
{
    return p->out != NULL;
}

static void format_amount(enum progress_unit unit, uint64_t amount,
                          char out[NUMBER_BYTES])
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB"};
    double scaled = (double)amount / 1024;
    size_t i = 0;

    if (unit != PROGRESS_BYTES || amount < 1024) {
        (void)snprintf(out, NUMBER_BYTES, "%" PRIu64 "%s", amount,
                       unit == PROGRESS_BYTES ? " B" : "");
        return;
    }
    for (; scaled >= 1024 && i + 1 < sizeof units / sizeof units[0]; i++) {
        scaled /= 1024;
    }
    (void)snprintf(out, NUMBER_BYTES, "%.1f %s", scaled, units[i]);
}

static void format_line(const struct progress *p, struct progress_amount a,
                        int64_t elapsed_ms, char *out, size_t size)
{
    /* A total is an estimate, and the work can outgrow it. */
    bool has_total = a.total > 0 && a.done <= a.total;
    double per_second = elapsed_ms > 0 ? (double)a.done * 1000 / (double)elapsed_ms : 0;
    char done[NUMBER_BYTES];
    char total[NUMBER_BYTES] = "";
    char percent[NUMBER_BYTES] = "";
    char rate[NUMBER_BYTES];

    if (has_total) {
        format_amount(p->unit, a.total, total);
        a.percent = (unsigned)((double)a.done * 100 / (double)a.total);
    }
    if (has_total || a.has_percent) {
        (void)snprintf(percent, sizeof percent, " (%u%%)", a.percent);
    }
    format_amount(p->unit, a.done, done);
    format_amount(p->unit, (uint64_t)(per_second + 0.5), rate);
    (void)snprintf(out, size, "%.40s: %s%s%s%s%s, %s/s, %" PRId64 ":%02d", p->label,
                   done, has_total ? " of " : "", total,
                   p->unit == PROGRESS_MESSAGES  ? " messages"
                   : p->unit == PROGRESS_ENTRIES ? " entries"
                                                 : "",
                   percent, rate, elapsed_ms / 60000, (int)(elapsed_ms / 1000 % 60));
}

/* Asked for each time, because the window can be resized. */
static int usable_columns(const struct progress *p)
{
    struct winsize size;
    bool known = ioctl(fileno(p->out), TIOCGWINSZ, &size) == 0 && size.ws_col > 0;

    return (known ? size.ws_col : DEFAULT_COLUMNS) - 1;
}

static bool in_background(const struct progress *p)
{
    pid_t foreground = tcgetpgrp(fileno(p->out));

    return foreground > 0 && foreground != getpgrp();
}

/* Write `line` over the previous one. A failed write is ignored: the work goes on. */
static void draw(struct progress *p, const char *line)
{
    int room = usable_columns(p);
    int len = (int)strlen(line) < room ? (int)strlen(line) : room;

    if (in_background(p)) {
        p->columns = 0;
        return;
    }
    (void)fprintf(p->out, "\r%-*.*s%s", p->columns < room ? p->columns : room, len,
                  line, len == 0 ? "\r" : "");
    (void)fflush(p->out);
    p->columns = len;
}

void progress_update_at(struct progress *p, struct progress_amount amount,
                        int64_t now_ms)
{
    bool complete = amount.total > 0 && amount.done == amount.total;
    /* The last update is not skipped, because a final sync or check can take long. */
    bool last = complete && !p->complete && p->columns > 0;
    char line[256];

    if (p->out == NULL || (now_ms < p->next_ms && !last)) {
        return;
    }
    p->next_ms = now_ms + PROGRESS_INTERVAL_MS;
    p->complete = complete;
    format_line(p, amount, now_ms - p->began_ms, line, sizeof line);
    draw(p, line);
}

void progress_update(struct progress *p, struct progress_amount amount)
{
    if (p->out != NULL) {
        progress_update_at(p, amount, clock_mono_ms());
    }
}

void progress_report(void *progress, uint64_t done, uint64_t total)
{
    progress_update(progress, (struct progress_amount){.done = done, .total = total});
}

void progress_clear(struct progress *p)
{
    if (p != NULL && p->columns > 0) {
        draw(p, "");
    }
}
