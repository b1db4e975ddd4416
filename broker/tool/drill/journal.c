/* journal.c: see journal.h. */
#include "broker/tool/drill/journal.h"

#include "broker/tool/tool_format.h"
#include "proto/clock.h"

#include <stdarg.h>
#include <stdlib.h>

void journal_init(struct journal *j, FILE *out, FILE *history)
{
    *j = (struct journal){.out = out,
                          .history = history,
                          .began_ms = clock_mono_ms(),
                          .timeline = json_array(),
                          .warnings = json_array(),
                          .failures = json_array(),
                          .doubts = json_array()};
}

void journal_close(struct journal *j)
{
    json_decref(j->timeline);
    json_decref(j->warnings);
    json_decref(j->failures);
    json_decref(j->doubts);
}

int64_t journal_at_ms(const struct journal *j)
{
    return clock_mono_ms() - j->began_ms;
}

static json_t *text_of(const char *format, va_list args)
{
    char *raw = NULL;
    char *clean = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&clean, &len);
    json_t *text = NULL;

    if (out != NULL && vasprintf(&raw, format, args) >= 0) {
        format_text(out, hf_text(raw));
        free(raw);
    }
    if (out != NULL && fclose(out) == 0) {
        text = json_stringn(clean, len);
    }
    free(clean);
    return text;
}

json_t *journal_text(const char *format, ...)
{
    va_list args;
    json_t *text;

    va_start(args, format);
    text = text_of(format, args);
    va_end(args);
    return text;
}

void journal_record(struct journal *j, json_t *event)
{
    if (j->history != NULL) { /* A failed write shows in ferror at the end. */
        flockfile(j->history);
        (void)json_dumpf(event, j->history, JSON_COMPACT | JSON_PRESERVE_ORDER);
        fputc('\n', j->history);
        funlockfile(j->history);
    }
    json_decref(event);
}

/* `list` may be NULL. */
static void add(struct journal *j, json_t *list, const char *format, va_list args)
{
    json_int_t at_ms = journal_at_ms(j);
    json_t *text = text_of(format, args);

    fprintf(j->out, "%4.1f s  %s\n", (double)at_ms / 1000,
            text != NULL ? json_string_value(text) : "(out of memory)");
    (void)fflush(j->out);
    journal_record(
        j, json_pack("{s:I, s:s, s:O}", "at_ms", at_ms, "event", "note", "text", text));
    if (j->history != NULL) {
        (void)fflush(j->history);
    }
    if (json_array_size(j->timeline) < JOURNAL_LIST_MAX) {
        json_array_append_new(j->timeline,
                              json_pack("{s:I, s:O}", "at_ms", at_ms, "text", text));
    } else {
        j->omitted++;
    }
    if (list != NULL && json_array_size(list) < JOURNAL_LIST_MAX) {
        json_array_append(list, text);
    }
    json_decref(text);
}

void journal_note(struct journal *j, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add(j, NULL, format, args);
    va_end(args);
}

void journal_warn(struct journal *j, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add(j, j->warnings, format, args);
    va_end(args);
}

bool journal_doubt(struct journal *j, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add(j, j->doubts, format, args);
    va_end(args);
    j->doubted = true;
    return false;
}

bool journal_fail(struct journal *j, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add(j, j->failures, format, args);
    va_end(args);
    j->failed = true;
    return false;
}

const char *journal_verdict(const struct journal *j)
{
    return j->failed ? "FAIL" : j->doubted ? "INCONCLUSIVE" : "PASS";
}
