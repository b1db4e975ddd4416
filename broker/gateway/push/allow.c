/* allow.c: see allow.h. Texts and file contents live in the list's arena. */
#include "broker/gateway/push/allow.h"

#include "broker/base/invisible.h"
#include "broker/base/networks.h"
#include "broker/base/text_input.h"
#include "broker/gateway/push/address.h"
#include "broker/gateway/push/headers.h"
#include "proto/arena.h"
#include "proto/secret.h"
#include "raftlog/rules/pattern.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define FILE_BYTES_MAX    (4u << 20)
#define LIST_BYTES_MAX    (256u << 20)
#define HEADERS_BYTES_MAX 4096u
#define BLANKS            " \t"
#define EXAMPLE           "write a line like: mail https://app.example.org/jobs/"

struct allow_list {
    struct arena arena;
    struct allow_line *lines;
    size_t references;
};

struct reader {
    struct allow_list *list;
    const char *path;
    allow_open_fn open;
    struct allow_line *line;
    struct config_error *error; /* `what` is added by the caller */
};

__attribute__((format(printf, 3, 4))) static bool
refuse(const struct reader *r, const char *remedy, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(r->error->why, sizeof r->error->why, format, args);
    va_end(args);
    (void)snprintf(r->error->remedy, sizeof r->error->remedy, "%s", remedy);
    return false;
}

/* ---- files that a line names ---- */

/* text_file_done is needed in either case. */
static bool read_file(const struct reader *r, const char *name, struct text_file *file)
{
    const char *slash = name[0] != '/' ? strrchr(r->path, '/') : NULL;
    const char *path =
        arena_print(&r->list->arena, "%.*s%s",
                    slash != NULL ? (int)(slash - r->path) + 1 : 0, r->path, name);
    FILE *in = r->open(path);
    bool whole;

    *file = (struct text_file){0};
    if (in == NULL) {
        (void)refuse(r, "name a file that the gateway's user can read", "%s: %s", path,
                     strerror(errno));
        return false;
    }
    whole = text_file_read(file, in, FILE_BYTES_MAX);
    (void)fclose(in); /* read only */
    return whole || refuse(r, file->input.remedy, "%s: %s", path, file->input.why);
}

static bool read_pem(const struct reader *r, const char *name, const char *marker,
                     struct slice *out)
{
    struct text_file file;
    bool ok = read_file(r, name, &file);

    if (ok && memmem(file.data, file.len, marker, strlen(marker)) == NULL) {
        ok = refuse(r, "name a file in PEM format", "%s has no line with %s", name,
                    marker);
    }
    if (ok) {
        *out = slice_of(arena_copy(&r->list->arena, file.data, file.len), file.len);
        secret_wipe(file.data, file.len);
    }
    text_file_done(&file);
    return ok;
}

/* An error never shows the text, which may be a credential. */
static bool add_header(const struct reader *r, const char *name, uint64_t number,
                       char *text, struct op_buffer *headers)
{
    size_t name_len = push_header_token_len(text);
    const char *value = text + name_len;

    if (name_len == 0 || *value++ != ':' || value[strspn(value, BLANKS)] == '\0' ||
        !push_header_is_printable(slice_text(value))) {
        return refuse(r, "write it like Authorization: Bearer TOKEN",
                      "line %llu of %s is not a header", (unsigned long long)number,
                      name);
    }
    if (push_header_is_reserved(slice_of(text, name_len))) {
        return refuse(r, "remove it",
                      "line %llu of %s sets %.*s, which the gateway sets",
                      (unsigned long long)number, name, (int)name_len, text);
    }
    op_buffer_append(headers, text, strlen(text) + 1);
    return headers->len <= HEADERS_BYTES_MAX ||
           refuse(r, "remove some", "%s has more than %u bytes of headers", name,
                  HEADERS_BYTES_MAX);
}

static bool read_headers(const struct reader *r, const char *name)
{
    struct op_buffer headers = {0};
    struct text_file file;
    bool ok = read_file(r, name, &file);
    char *text;
    size_t len;

    while (ok && (text = text_file_line(&file, &len)) != NULL) {
        text = invisible_trim(text);
        if (text[0] != '\0' && text[0] != '#') {
            ok = add_header(r, name, file.input.number, text, &headers);
        }
    }
    if (ok && file.input.why != NULL) {
        ok = refuse(r, file.input.remedy, "%s: %s", name, file.input.why);
    }
    if (ok && headers.len > 0) {
        r->line->headers = slice_of(
            arena_copy(&r->list->arena, headers.data, headers.len), headers.len);
    }
    r->list->arena.failed |= headers.failed;
    op_buffer_done(&headers);
    text_file_done(&file);
    return ok;
}

/* ---- the options of a line ---- */

static bool read_addresses(const struct reader *r, const char *value)
{
    struct slice invalid = networks_first_invalid(value);

    r->line->addresses = arena_print(&r->list->arena, "%s", value);
    return invalid.len == 0 ||
           refuse(r, "write it like addresses=10.2.0.0/16,127.0.0.1",
                  "'%.*s' is not an address or network", (int)invalid.len,
                  (const char *)invalid.data);
}

static bool read_ca(const struct reader *r, const char *value)
{
    return read_pem(r, value, "CERTIFICATE-----", &r->line->ca);
}

static bool read_cert(const struct reader *r, const char *value)
{
    return read_pem(r, value, "CERTIFICATE-----", &r->line->cert);
}

static bool read_key(const struct reader *r, const char *value)
{
    return read_pem(r, value, "PRIVATE KEY-----", &r->line->key);
}

static bool read_proxy(const struct reader *r, const char *value)
{
    const char *why = parsed_url_init(&r->line->proxy, value, true);

    r->line->proxy_text = arena_print(&r->list->arena, "%s", value);
    if (why == NULL && strrchr(value, ':') == strchr(value, ':')) {
        why = "it has no port";
    }
    return why == NULL || refuse(r, "write it like proxy=http://proxy.internal:3128",
                                 "the proxy's URL is invalid: %s", why);
}

static const struct {
    const char *name;
    bool (*read)(const struct reader *r, const char *value);
} options[] = {{"addresses", read_addresses}, {"ca", read_ca},
               {"cert", read_cert},           {"key", read_key},
               {"proxy", read_proxy},         {"headers", read_headers}};

/* `seen` has a bit for each option that the line has had. */
static bool read_option(const struct reader *r, char *word, unsigned *seen)
{
    char *value = strchr(word, '=');

    if (value != NULL) {
        *value++ = '\0';
    }
    for (unsigned i = 0; i < sizeof options / sizeof options[0]; i++) {
        if (strcmp(word, options[i].name) != 0) {
            continue;
        }
        if (value == NULL || *value == '\0') {
            return refuse(r, "write NAME=VALUE without spaces", "%s has no value",
                          word);
        }
        if ((*seen & 1u << i) != 0) {
            return refuse(r, "give it once; commas separate addresses",
                          "%s is given twice", word);
        }
        *seen |= 1u << i;
        return options[i].read(r, value);
    }
    return refuse(r,
                  "use addresses=, ca=, cert=, key=, proxy= or headers=, and no spaces "
                  "in a value",
                  "'%.64s' is not an option", word);
}

/* ---- a line ---- */

/* libcurl takes no stars, so they are noted and taken out first. */
static bool read_destination(const struct reader *r, char *word)
{
    struct allow_line *line = r->line;
    char *host = strstr(word, "://");
    const char *why;

    if (host != NULL) {
        char *end;

        host += 3;
        end = host + strcspn(host, "/?");
        if (end - host > 2 && memcmp(end - 2, ":*", 2) == 0) {
            line->any_port = true;
            end[-1] = '1';
        }
        if (host[0] == '*' && strchr(".:/", host[1]) != NULL) {
            line->hosts = host[1] == '.' ? ALLOW_SUBDOMAINS : ALLOW_ANY_HOST;
            host[0] = 'x';
        }
    }
    if (strchr(word, '*') != NULL) {
        return refuse(r,
                      "write https://*.example.org/jobs/; a path matches as a prefix",
                      "a * can stand only for the host, its first labels, or the port");
    }
    why = parsed_url_init(&line->destination, word, false);
    if (why == NULL && line->destination.has_query) {
        why = "it has a query";
    }
    return why == NULL || refuse(r, EXAMPLE, "the destination is invalid: %s", why);
}

/* NULL: the line, or what comes before its comment, has ended. */
static char *next_word(char **rest)
{
    char *word = strtok_r(*rest, BLANKS, rest);

    return word != NULL && word[0] != '#' ? word : NULL;
}

static bool read_line(const struct reader *r, const char *queues, char *rest)
{
    struct allow_line *line = r->line;
    char *word = next_word(&rest);
    unsigned seen = 0;

    line->queues = arena_print(&r->list->arena, "%s", queues);
    line->addresses = "";
    line->proxy_text = "";
    if (word == NULL) {
        return refuse(r, EXAMPLE, "a line needs queues and a destination");
    }
    if (!pattern_is_valid(slice_text(queues))) {
        return refuse(r, "write a name, or a pattern like billing/*",
                      "'%.128s' is not a pattern of queue names", queues);
    }
    if (!read_destination(r, word)) {
        return false;
    }
    while ((word = next_word(&rest)) != NULL) {
        if (!read_option(r, word, &seen)) {
            return false;
        }
    }
    return (line->cert.len == 0) == (line->key.len == 0) ||
           refuse(r, "give both, or neither", "cert= and key= belong together");
}

static bool read_lines(struct reader *r, struct text_file *file)
{
    struct allow_line **last = &r->list->lines;
    char *rest;
    size_t len;

    while ((rest = text_file_line(file, &len)) != NULL) {
        const char *queues;

        if (strlen(rest) != len) {
            return refuse(r, "save the file as UTF-8 text", "it has a zero byte");
        }
        rest = invisible_to_spaces(rest);
        queues = next_word(&rest);
        if (queues == NULL) {
            continue;
        }
        r->line = *last = arena_get(&r->list->arena, sizeof **last);
        if (r->line != NULL && !read_line(r, queues, rest)) {
            return false;
        }
        if (r->line == NULL || r->list->arena.failed) {
            return refuse(r, "free some", "out of memory");
        }
        last = &r->line->next;
    }
    return file->input.why == NULL ||
           refuse(r, file->input.remedy, "%s", file->input.why);
}

/* ---- the list ---- */

static void locate(struct config_error *error, const char *path, uint64_t line)
{
    (void)snprintf(error->what, sizeof error->what,
                   line > 0 ? "push-allow file %s, line %llu" : "push-allow file %s",
                   path, (unsigned long long)line);
}

struct allow_list *allow_list_read(FILE *in, const char *path, allow_open_fn open,
                                   struct config_error *error)
{
    struct allow_list *list = calloc(1, sizeof *list);
    struct reader r = {.list = list, .path = path, .open = open, .error = error};
    struct text_file file = {0};
    bool ok;

    if (list == NULL) {
        ok = refuse(&r, "free some", "out of memory");
    } else {
        arena_init(&list->arena, LIST_BYTES_MAX);
        list->references = 1;
        ok = text_file_read(&file, in, FILE_BYTES_MAX)
                 ? read_lines(&r, &file)
                 : refuse(&r, file.input.remedy, "%s", file.input.why);
    }
    if (!ok) {
        locate(error, path, file.input.number);
        allow_list_release(list);
    }
    text_file_done(&file);
    return ok ? list : NULL;
}

static FILE *open_file(const char *path)
{
    return fopen(path, "re");
}

struct allow_list *allow_list_load(const char *path, struct config_error *error)
{
    FILE *in = open_file(path);
    struct allow_list *list;

    if (in == NULL) {
        (void)refuse(&(struct reader){.error = error},
                     "name a file that the gateway's user can read", "%s",
                     strerror(errno));
        locate(error, path, 0);
        return NULL;
    }
    list = allow_list_read(in, path, open_file, error);
    (void)fclose(in); /* read only */
    return list;
}

struct allow_list *allow_list_share(struct allow_list *list)
{
    list->references++;
    return list;
}

void allow_list_release(struct allow_list *list)
{
    if (list == NULL || --list->references > 0) {
        return;
    }
    for (struct allow_line *line = list->lines; line != NULL; line = line->next) {
        parsed_url_done(&line->destination);
        parsed_url_done(&line->proxy);
    }
    arena_done(&list->arena);
    free(list);
}

/* ---- matching ---- */

static bool host_fits(const struct allow_line *line, const char *host)
{
    const char *domain = line->destination.host + 1; /* with its leading dot */

    switch (line->hosts) {
    case ALLOW_ANY_HOST:
        return true;
    case ALLOW_SUBDOMAINS:
        return strlen(host) > strlen(domain) &&
               strcmp(host + strlen(host) - strlen(domain), domain) == 0;
    default:
        return strcmp(host, line->destination.host) == 0;
    }
}

/* /jobs and /jobs/ both permit /jobs and /jobs/mail, but not /jobs2. */
static bool path_fits(const char *prefix, const char *path)
{
    size_t len = strlen(prefix);

    len -= len > 0 && prefix[len - 1] == '/';
    return strncmp(path, prefix, len) == 0 && (path[len] == '\0' || path[len] == '/');
}

const struct allow_line *allow_list_find(const struct allow_list *list,
                                         struct slice queue,
                                         const struct parsed_url *url)
{
    for (const struct allow_line *line = list->lines; line != NULL; line = line->next) {
        const struct parsed_url *to = &line->destination;

        if (to->secure == url->secure && (line->any_port || to->port == url->port) &&
            host_fits(line, url->host) && path_fits(to->path, url->path) &&
            pattern_fits(slice_text(line->queues), queue)) {
            return line;
        }
    }
    return NULL;
}

void allow_line_suggest(struct slice queue, const struct parsed_url *url, char *out,
                        size_t size)
{
    static const struct push_own_ports none = {0};
    bool bracketed = strchr(url->host, ':') != NULL;
    size_t path_len = strcspn(url->path, "*");
    const char *addresses = "";
    struct push_address address;
    char port[8] = "";

    while (url->path[path_len] != '\0' && url->path[path_len] != '/') {
        path_len--; /* a line cannot have a segment with a star */
    }
    if (url->port != (url->secure ? 443 : 80)) {
        (void)snprintf(port, sizeof port, ":%u", url->port);
    }
    if (strcmp(url->host, "localhost") == 0) {
        addresses = "127.0.0.1,::1";
    } else if (push_address_parse(url->host, url->port, &address) &&
               push_address_judge(&address, "", &none) == PUSH_ADDRESS_PRIVATE) {
        addresses = url->host;
    }
    (void)snprintf(out, size, "%.*s http%s://%s%s%s%s%.*s%s%s", (int)queue.len,
                   (const char *)queue.data, url->secure ? "s" : "",
                   bracketed ? "[" : "", url->host, bracketed ? "]" : "", port,
                   (int)path_len, url->path, addresses[0] != '\0' ? " addresses=" : "",
                   addresses);
}
