/* report.c: the result as one HTML page. It has no script and loads nothing, and every
 * text of the result passes through put_text. */
#include "broker/tool/drill/drill.h"

#include "broker/tool/drill/fields.h"

#include <inttypes.h>
#include <math.h>

/* The plot's area within its SVG. */
#define LEFT   56.0
#define TOP    36.0
#define WIDTH  824.0
#define HEIGHT 200.0

static const char head[] =
    "<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
    "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
    "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; "
    "style-src 'unsafe-inline'\">\n"
    "<style>\n"
    ":root{color-scheme:light dark;--text:#1c2128;--soft:#59636e;--line:#d8dee4;"
    "--plot:#0b62c4}\n"
    "@media (prefers-color-scheme:dark){:root{--text:#e6edf3;--soft:#9ba6b2;"
    "--line:#3a424c;--plot:#6cb2ff}}\n"
    "body{font:15px/1.5 system-ui,sans-serif;color:var(--text);max-width:900px;"
    "margin:1.5em auto;padding:0 1em;overflow-wrap:anywhere}\n"
    "h1{font-size:1.5em;margin:0}h2{font-size:1.1em;margin:1.4em 0 .3em}\n"
    "h1 b{color:#fff;background:#8a6100;padding:.1em .5em;border-radius:6px;"
    "margin-right:.3em}\n"
    "h1 b.PASS{background:#1a7f37}h1 b.FAIL{background:#c4202b}\n"
    "p{color:var(--soft);margin:.4em 0}\n"
    "ul{list-style:none;padding:0;margin:.8em 0}li{white-space:pre-wrap}\n"
    "li:first-child{font-weight:600}\n"
    "table{border-collapse:collapse;width:100%}\n"
    "td{border-top:1px solid var(--line);padding:.2em 1em .2em 0;vertical-align:top}\n"
    "td:first-child{white-space:nowrap;width:1%;text-align:right;color:var(--soft)}\n"
    "td.broken{color:#e5484d;font-weight:600}\n"
    "svg{width:100%;height:auto}svg text{font-size:12px;fill:var(--soft)}\n"
    "svg line{stroke:var(--line)}svg rect{fill:#f0883e;opacity:.25}\n"
    "svg text.fault{fill:var(--text)}\n"
    "svg path{fill:none;stroke:var(--plot);stroke-width:1.5;stroke-linejoin:round;"
    "stroke-linecap:round}\n"
    "</style>\n";

static void put_text(FILE *out, const char *text)
{
    for (; text != NULL && *text != '\0'; text++) {
        if (strchr("<>&\"'", *text) != NULL) {
            fprintf(out, "&#%d;", *text);
        } else {
            fputc(*text, out);
        }
    }
}

static void put_between(FILE *out, const char *before, const char *text,
                        const char *after)
{
    fputs(before, out);
    put_text(out, text);
    fputs(after, out);
}

/* ---- the plot ---- */

struct axes {
    int64_t duration_ms;
    int decades; /* The vertical axis is logarithmic, from 1 ms. */
};

static double x_of(const struct axes *a, int64_t ms)
{
    return LEFT + WIDTH * fmin((double)ms / (double)a->duration_ms, 1);
}

static double y_of(const struct axes *a, int64_t ms)
{
    return TOP + HEIGHT * (1 - log10(fmax((double)ms, 1)) / a->decades);
}

static void put_axes(FILE *out, const struct axes *a)
{
    static const int64_t steps_s[] = {1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600};
    int64_t step_s = 0;
    int64_t ms = 1;

    for (int i = 0; i <= a->decades; i++, ms *= 10) {
        fprintf(
            out,
            "<line x1=\"%.0f\" x2=\"%.0f\" y1=\"%.1f\" y2=\"%.1f\"/><text x=\"%.0f\" "
            "y=\"%.1f\" text-anchor=\"end\">%" PRId64 " %s</text>\n",
            LEFT, LEFT + WIDTH, y_of(a, ms), y_of(a, ms), LEFT - 6, y_of(a, ms) + 4,
            ms < 1000 ? ms : ms / 1000, ms < 1000 ? "ms" : "s");
    }
    for (size_t i = 0; step_s * 12000 < a->duration_ms; i++) {
        step_s = i < sizeof steps_s / sizeof *steps_s ? steps_s[i] : 2 * step_s;
    }
    for (int64_t s = 0; s * 1000 <= a->duration_ms; s += step_s) {
        fprintf(out,
                "<text x=\"%.1f\" y=\"%.0f\" text-anchor=\"middle\">%" PRId64
                " %s</text>\n",
                x_of(a, s * 1000), TOP + HEIGHT + 18, step_s < 60 ? s : s / 60,
                step_s < 60 ? "s" : "min");
    }
}

/* Faults, or the outages that --watch has observed. */
static void put_bands(FILE *out, const struct axes *a, const json_t *bands)
{
    double free_x[2] = {
        0, 0}; /* Labels take two rows, and are left out if both are full. */

    for (size_t i = 0; i < json_array_size(bands); i++) {
        const json_t *band = json_array_get(bands, i);
        bool ended = json_object_get(band, "ended_ms") != NULL;
        double x = x_of(a, field_number(band, "at_ms"));
        double end_x = x_of(a, ended ? field_number(band, "ended_ms") : a->duration_ms);
        int row = x >= free_x[0] ? 0 : 1;
        char label[64];

        (void)snprintf(label, sizeof label, "%.20s",
                       field_is(band, "fault", "") ? "down:"
                                                   : field_text(band, "fault"));
        if (field_number(band, "node") != 0) {
            (void)snprintf(label + strlen(label), 32, " node %" PRId64,
                           field_number(band, "node"));
        }
        fprintf(out, "<rect x=\"%.1f\" y=\"%.0f\" width=\"%.1f\" height=\"%.0f\">", x,
                TOP, fmax(end_x - x, 2), HEIGHT);
        put_between(out, "<title>", label, "</title></rect>\n");
        if (x >= free_x[row]) {
            double width = 7.0 * (double)strlen(label);

            x = fmin(x, LEFT + WIDTH + 20 - width);
            free_x[row] = x + width;
            fprintf(out, "<text class=\"fault\" x=\"%.1f\" y=\"%.0f\">", x,
                    TOP - 6 - 15 * row);
            put_between(out, "", label, "</text>\n");
        }
    }
}

static void put_plot(FILE *out, const json_t *result)
{
    const json_t *latency = json_object_get(result, "latency");
    const json_t *points = json_object_get(latency, "max_ms");
    int64_t interval_ms = field_number(latency, "interval_ms");
    struct axes a = {.duration_ms = field_number(result, "duration_ms") + 1,
                     .decades = 2};
    bool connected = false;

    while (pow(10, a.decades) < (double)field_number(result, "longest_pause_ms")) {
        a.decades++;
    }
    fprintf(out,
            "<h2>Send latency</h2>\n<p>The longest time from a planned send to its "
            "confirmation, for each %" PRId64
            " ms. Shaded: from a fault until the recovery. "
            "The line has a gap where nothing was confirmed.</p>\n"
            "<svg viewBox=\"0 0 900 262\" role=\"img\" aria-label=\"Send latency over "
            "time\">\n",
            interval_ms);
    put_axes(out, &a);
    put_bands(out, &a,
              json_object_get(result, field_is(result, "mode", "watch") ? "outages"
                                                                        : "faults"));
    fputs("<path d=\"", out);
    for (size_t i = 0; i < json_array_size(points); i++) {
        const json_t *point = json_array_get(points, i);

        if (json_is_integer(point)) {
            fprintf(out, "%s%.1f %.1f%s", connected ? "L" : "M",
                    x_of(&a, (int64_t)i * interval_ms + interval_ms / 2),
                    y_of(&a, json_integer_value(point)), connected ? "" : "h0");
        }
        connected = json_is_integer(point);
    }
    fputs("\"/>\n</svg>\n", out);
}

/* ---- the page ---- */

static void put_verdict(FILE *out, const json_t *result)
{
    const char *verdict = field_text(result, "verdict");
    const json_t *lines = json_object_get(result, "summary");
    char started[FORMAT_TIME];
    char duration[FORMAT_SPAN];

    format_time(field_number(result, "started_at"), started);
    format_span(field_number(result, "duration_ms"), duration);
    put_between(out, "<title>", verdict, ": Holdfast drill</title>\n");
    put_between(out, "<h1><b class=\"", verdict, "\">");
    put_between(out, "", verdict, "</b> Holdfast drill");
    if (!field_is(result, "cluster", "")) {
        put_between(out, " of cluster <bdi>", field_text(result, "cluster"), "</bdi>");
    }
    put_between(out, "</h1>\n<p>Mode: ", field_text(result, "mode"), ". ");
    fprintf(out, "Started at %s, and took %s. Seed %" PRId64 ".</p>\n<ul>\n", started,
            duration, field_number(result, "seed"));
    for (size_t i = 0; i < json_array_size(lines); i++) {
        put_between(out, "<li>", json_string_value(json_array_get(lines, i)),
                    "</li>\n");
    }
    fputs("</ul>\n", out);
}

static void put_tables(FILE *out, const json_t *result)
{
    const json_t *checks = json_object_get(result, "checks");
    const json_t *timeline = json_object_get(result, "timeline");
    const json_t *versions = json_object_get(result, "versions");
    const json_t *nodes = json_object_get(versions, "nodes");

    fputs("<h2>Checks</h2>\n<table>\n", out);
    for (size_t i = 0; i < json_array_size(checks); i++) {
        const json_t *check = json_array_get(checks, i);

        fprintf(out, "<tr><td>%" PRId64, field_number(check, "rule"));
        put_between(out, "<td>", field_text(check, "text"), "");
        put_between(
            out, field_is(check, "result", "broken") ? "<td class=\"broken\">" : "<td>",
            field_text(check, "result"), "\n");
    }
    fputs("</table>\n<h2>Timeline</h2>\n<table>\n", out);
    for (size_t i = 0; i < json_array_size(timeline); i++) {
        const json_t *entry = json_array_get(timeline, i);

        fprintf(out, "<tr><td>%.1f s", (double)field_number(entry, "at_ms") / 1000);
        put_between(out, "<td>", field_text(entry, "text"), "\n");
    }
    if (field_number(result, "timeline_omitted") > 0) {
        fprintf(out, "<tr><td><td>and %" PRId64 " more\n",
                field_number(result, "timeline_omitted"));
    }
    put_between(out, "</table>\n<h2>Versions</h2>\n<table>\n<tr><td>CLI<td>",
                field_text(versions, "cli"), "<td>\n");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);

        fprintf(out, "<tr><td>node %" PRId64, field_number(node, "node"));
        put_between(out, "<td>", field_text(node, "version"), "");
        put_between(out, "<td>", field_text(node, "address"), "\n");
    }
    fputs("</table>\n", out);
}

void drill_write_report(FILE *out, const json_t *result)
{
    fputs(head, out);
    put_verdict(out, result);
    if (json_array_size(json_object_get(json_object_get(result, "latency"), "max_ms")) >
        0) {
        put_plot(out, result);
    }
    put_tables(out, result);
    fputs("</html>\n", out);
}
