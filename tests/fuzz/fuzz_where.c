/* fuzz_where.c: any bytes are a filter expression or are rejected at a position inside them.
 * NOT around an expression negates its result, and a second evaluation repeats the first.
 *
 * Input: the expression; then, each after a NUL, the values of the attributes a, b and c. */
#include "proto/check.h"
#include "proto/limits.h"
#include "raftlog/rules/where.h"
#include "tests/fuzz/fuzz.h"

static struct where_message message;

static struct slice next_part(struct slice *rest)
{
    struct slice part =
        slice_of(rest->data, strnlen((const char *)rest->data, rest->len));
    uint32_t taken = part.len + (part.len < rest->len);

    *rest = slice_of(rest->data + taken, rest->len - taken);
    return part;
}

/* A value of eight bytes is a double. */
static void add(const char *name, struct slice text)
{
    struct pack_scalar value = {.type = PACK_TEXT, .bytes = text};

    if (text.len == sizeof value.real) {
        value.type = PACK_DOUBLE;
        memcpy(&value.real, text.data, sizeof value.real);
    }
    if (text.len > 0) {
        where_message_add(&message, slice_text(name), &value);
    }
}

/* -1: it is rejected. */
static int evaluate(struct slice text)
{
    struct where_error error;
    size_t bytes = where_check(text, &error);
    const struct where *w;
    enum where_result result;
    void *memory;

    if (bytes == 0) {
        CHECK(error.position >= 1 && error.position <= text.len + 1);
        CHECK(strstr(error.text, "expected") != NULL &&
              strchr(error.text, '\n') == NULL);
        return -1;
    }
    memory = malloc(bytes);
    CHECK(memory != NULL);
    w = where_compile(text, memory);
    result = where_evaluate(w, &message);
    CHECK(result == where_evaluate(w, &message));
    free(memory);
    return (int)result;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char negated[LIMIT_WHERE + 16];
    struct slice rest = size > 0 ? slice_of(data, size) : slice_text("");
    struct slice text = next_part(&rest);
    int result, opposite;

    where_message_init(&message, slice_text("tag"), slice_text("k1 k2"));
    add("a", next_part(&rest));
    add("b", next_part(&rest));
    add("c", next_part(&rest));
    result = evaluate(text);
    if (result >= 0) {
        (void)snprintf(negated, sizeof negated, "NOT (%.*s\n)", (int)text.len,
                       text.data);
        opposite = evaluate(slice_text(negated)); /* it may be too long or too deep */
        CHECK(opposite < 0 ||
              opposite == (result == WHERE_ERROR ? WHERE_ERROR : WHERE_TRUE - result));
    }
    return 0;
}
