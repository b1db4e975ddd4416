/* fuzz_push_allow.c: an allow-list of any bytes is taken, or refused with its cause. A line that
 * is suggested for a URL permits that URL.
 *
 * Input: the list; then, each after a byte 1, a URL and the content of every file that the list
 * names. No file is opened, and nothing is resolved. */
#include "broker/gateway/push/allow.h"
#include "proto/check.h"
#include "proto/push_url.h"
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>

static struct slice named_file;

static FILE *open_bytes(struct slice bytes)
{
    FILE *in = fmemopen((void *)bytes.data, bytes.len, "r");

    CHECK(in != NULL);
    return in;
}

static FILE *open_named(const char *path)
{
    (void)path;
    return open_bytes(named_file);
}

static struct allow_list *read_list(struct slice text)
{
    struct config_error error = {"", "", ""};
    FILE *in = open_bytes(text);
    struct allow_list *list = allow_list_read(in, "a/list", open_named, &error);

    (void)fclose(in);
    CHECK(list != NULL ||
          (error.what[0] != '\0' && error.why[0] != '\0' && error.remedy[0] != '\0'));
    return list;
}

static struct slice take_part(struct slice *rest)
{
    const uint8_t *end = memchr(rest->data, 1, rest->len);
    const struct slice part =
        slice_of(rest->data, end != NULL ? (size_t)(end - rest->data) : rest->len);
    const uint32_t taken = part.len + (end != NULL);

    *rest = slice_of(rest->data + taken, rest->len - taken);
    return part;
}

static void check_suggestion(const struct parsed_url *url)
{
    struct allow_list *list;
    char line[4096];

    allow_line_suggest(slice_text("mail"), url, line, sizeof line);
    list = read_list(slice_text(line));
    CHECK(list != NULL);
    CHECK(allow_list_find(list, slice_text("mail"), url) != NULL);
    CHECK(allow_list_find(list, slice_text("mail2"), url) == NULL);
    allow_list_release(list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice rest = size > 0 ? slice_of(data, size) : slice_text("");
    const struct slice text = take_part(&rest);
    const struct slice url_part = take_part(&rest);
    char *url_text = calloc(1, url_part.len + 1);
    struct allow_list *list;
    struct parsed_url url;

    CHECK(url_text != NULL);
    if (url_part.len > 0) {
        memcpy(url_text, url_part.data, url_part.len);
    }
    named_file = rest;
    list = read_list(text);
    if (parsed_url_init(&url, url_text, false) == NULL) {
        if (list != NULL) {
            (void)allow_list_find(list, slice_text("mail"), &url);
        }
        if (push_url_problem(slice_text(url_text)) == NULL) {
            check_suggestion(&url);
        }
    }
    parsed_url_done(&url);
    allow_list_release(list);
    free(url_text);
    return 0;
}
