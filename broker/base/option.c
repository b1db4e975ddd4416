/* option.c: parse flags and values by the option table, and say what is wrong with them. */
#include "broker/base/option.h"
#include "broker/base/address.h"

#include "broker/base/units.h"
#include "proto/check.h"
#include "proto/host_port.h"
#include "proto/limits.h"
#include "proto/status.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

/* Messages are for people, so they may be cut. */
#define SAY(array, ...) (void)snprintf((array), sizeof(array), __VA_ARGS__)

/* ---- describing values ---- */

bool option_has_default(const struct option_row *row)
{
    return row->initial != NULL && row->initial[0] != '\0';
}

static const char *kind_words(enum option_kind kind)
{
    switch (kind) {
    case OPTION_NUMBER:
        return "a number";
    case OPTION_MS:
        return "a duration like 300ms, 5s or 2m";
    case OPTION_BYTES:
        return "a size like 65536, 64MiB or 1GiB";
    case OPTION_FLAG:
        return "yes or no";
    case OPTION_ADDRESS:
        return "an address HOST:PORT with a port in 1..65535";
    case OPTION_PEERS:
        return "a list ID@HOST:PORT,ID@HOST:PORT,...";
    default:
        return "a string";
    }
}

/* Divide a size by the largest unit that fits it exactly, and return the unit's name. */
static const char *scale(enum option_kind kind, int64_t *value)
{
    static const char *const sizes[] = {"", "KiB", "MiB", "GiB", "TiB"};
    size_t step = 0;

    while (kind == OPTION_BYTES && step < 4 && *value > 0 && *value % 1024 == 0) {
        *value /= 1024;
        step++;
    }
    return kind == OPTION_MS ? "ms" : sizes[step];
}

void option_bounds(const struct option_row *row, char *out, size_t size)
{
    int64_t low = row->low;
    int64_t high = row->high;
    const char *low_unit = scale(row->kind, &low);
    const char *high_unit = scale(row->kind, &high);

    switch (row->kind) {
    case OPTION_NUMBER:
    case OPTION_MS:
    case OPTION_BYTES:
        (void)snprintf(out, size, "%" PRId64 "%s..%" PRId64 "%s", low, low_unit, high,
                       high_unit);
        break;
    case OPTION_TEXT:
    case OPTION_PATH:
        (void)snprintf(out, size, "%" PRId64 "..%" PRId64 " bytes of text", low, high);
        break;
    default:
        (void)snprintf(out, size, "%s",
                       row->words != NULL ? row->words : kind_words(row->kind));
        break;
    }
}

/* ---- storing values: each function returns false and fills error->why if it cannot ---- */

static bool reject(struct config_error *error, const char *why, const char *detail)
{
    SAY(error->why, "%s%s", why, detail);
    return false;
}

static bool store_number(const struct option_row *row, int64_t *member,
                         const char *text, struct config_error *error)
{
    enum unit_kind unit = row->kind == OPTION_MS ? UNIT_MS : UNIT_BYTES;
    char bounds[128];
    int64_t number;

    if (!unit_read_number(text, 0, INT64_MAX, &number) &&
        (row->kind == OPTION_NUMBER || !unit_read_amount(text, unit, &number))) {
        return row->kind == OPTION_MS && unit_is_ambiguous(text)
                   ? reject(error, "the value ", unit_duration_problem(text))
                   : reject(error, "the value is not ", kind_words(row->kind));
    }
    if (number < row->low || number > row->high) {
        option_bounds(row, bounds, sizeof bounds);
        return reject(error, "the value is outside the range ", bounds);
    }
    *member = number;
    return true;
}

static bool is_one_of(const char *words, const char *text)
{
    while (*words != '\0') {
        size_t len = strcspn(words, ",");

        if (len == strlen(text) && memcmp(words, text, len) == 0) {
            return true;
        }
        words += len + strspn(words + len, ", ");
    }
    return false;
}

static bool is_yes_or_no(const char *text)
{
    return is_one_of("yes, true, on, no, false, off", text);
}

static bool store_text(const struct option_row *row, void *member, const char *text,
                       struct config_error *error)
{
    size_t len = strlen(text);
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    if ((row->size > 0 && len >= row->size) ||
        (row->high > 0 && len > (size_t)row->high)) {
        return reject(error, "the value is too long", "");
    }
    if (len < (size_t)row->low) {
        return reject(error, len == 0 ? "the value is empty" : "the value is too short",
                      "");
    }
    if (row->kind == OPTION_CHOICE && !is_one_of(row->words, text)) {
        return reject(error, "the value is not one of the choices", "");
    }
    if (row->kind == OPTION_ADDRESS && !(row->may_be_off && strcmp(text, "off") == 0) &&
        !(row->may_have_port_0 && address_has_port_0(text)) &&
        !host_port_split(text, 0, host, sizeof host, &port)) {
        return reject(error, "the value is not an address", "");
    }
    if (row->size > 0) {
        memcpy(member, text, len + 1);
    } else {
        *(const char **)member = text;
    }
    return true;
}

static bool store(const struct option_row *row, void *member, const char *text,
                  struct config_error *error)
{
    switch (row->kind) {
    case OPTION_NUMBER:
    case OPTION_MS:
    case OPTION_BYTES:
        return store_number(row, member, text, error);
    case OPTION_FLAG:
        if (!is_yes_or_no(text)) {
            return reject(error, "the value must be yes or no", "");
        }
        *(bool *)member = is_one_of("yes, true, on", text);
        return true;
    default:
        return store_text(row, member, text, error);
    }
}

int option_set(const struct option_table *table, const struct option_row *row,
               void *values, const char *value, const char *origin,
               struct config_error *error)
{
    bool has_default = option_has_default(row);
    char bounds[128];
    char page[128] = "";

    if (store(row, (char *)values + row->offset, value, error)) {
        return HF_OK;
    }
    option_bounds(row, bounds, sizeof bounds);
    if (table->pages != NULL) {
        SAY(page, "; see %s/%s.md", table->pages, row->name);
    }
    SAY(error->what, "%s: option %s = '%.100s'", origin, row->name, value);
    SAY(error->remedy, "specify %s (%s)%s%s%s", kind_words(row->kind), bounds,
        has_default ? ", or omit it to use the default " : "",
        has_default ? row->initial : "", page);
    return HF_E_INVALID_ARGUMENT;
}

void option_set_defaults(const struct option_table *table, void *values)
{
    struct config_error error;

    for (size_t i = 0; i < table->count; i++) {
        const struct option_row *row = &table->rows[i];

        if (option_has_default(row)) {
            CHECK(store(row, (char *)values + row->offset, row->initial, &error));
        }
    }
}

/* ---- names ---- */

/* True if `typed` is `name` in another style: log_level, LogLevel or "log level". */
static bool is_spelling_of(const char *name, const char *typed)
{
    while (*name != '\0' || *typed != '\0') {
        name += *name == '-';
        typed += *typed == '-' || *typed == '_' || *typed == ' ';
        if (tolower((unsigned char)*name) != tolower((unsigned char)*typed)) {
            return false;
        }
        name += *name != '\0';
        typed += *typed != '\0';
    }
    return true;
}

int option_find(const struct option_table *table, const char *name, const char *origin,
                const struct option_row **out, struct config_error *error)
{
    const char *meant = NULL;

    for (size_t i = 0; i < table->count; i++) {
        if (strcmp(table->rows[i].name, name) == 0) {
            *out = &table->rows[i];
            return HF_OK;
        }
        meant = is_spelling_of(table->rows[i].name, name) ? table->rows[i].name : meant;
    }
    SAY(error->what, "%s: option %.100s", origin, name);
    SAY(error->why, "unknown option");
    if (meant != NULL) {
        SAY(error->remedy, "use %s", meant);
    } else {
        SAY(error->remedy, "see %s --help for the list of options", table->program);
    }
    return HF_E_INVALID_ARGUMENT;
}

/* ---- the command line ---- */

static int reject_arg(const struct option_table *table, const char *arg,
                      const char *why, struct config_error *error)
{
    SAY(error->what, "argument %.100s", arg);
    SAY(error->why, "%s", why);
    SAY(error->remedy, "see %s --help", table->program);
    return HF_E_INVALID_ARGUMENT;
}

static int find_flag(const struct option_table *table, const char *name,
                     struct option_arg *out, struct config_error *error)
{
    for (const struct option_command *c = table->commands; c->name != NULL; c++) {
        if (strcmp(c->name, name) == 0) {
            out->command = c;
            return HF_OK;
        }
    }
    return option_find(table, name, "the command line", &out->row, error);
}

int option_read_arg(const struct option_table *table, int argc, char **argv, int *at,
                    struct option_arg *out, struct config_error *error)
{
    const char *text = argv[(*at)++];
    const char *next = *at < argc ? argv[*at] : NULL;
    size_t len = strcspn(text, "=");
    struct option_arg arg = {.value = text[len] == '=' ? text + len + 1 : NULL};
    char name[64];

    if (len < 3 || strncmp(text, "--", 2) != 0 || len - 2 >= sizeof name) {
        return reject_arg(table, text, "not an option", error);
    }
    SAY(name, "%.*s", (int)len - 2, text + 2);
    if (find_flag(table, name, &arg, error) != HF_OK) {
        return HF_E_INVALID_ARGUMENT;
    }
    if (arg.command != NULL && arg.command->placeholder == NULL) {
        if (arg.value != NULL) {
            return reject_arg(table, text, "this option does not take a value", error);
        }
    } else if (arg.value == NULL && arg.row != NULL && arg.row->kind == OPTION_FLAG &&
               (next == NULL || !is_yes_or_no(next))) {
        arg.value = "yes";
    } else if (arg.value == NULL) {
        if (next == NULL) {
            return reject_arg(table, text, "this option requires a value", error);
        }
        arg.value = argv[(*at)++];
    }
    *out = arg;
    return HF_OK;
}
