/* test_json_fields.c: JSON to requests and replies to JSON, by the field table. */
#include "broker/json/json_fields.h"

#include "proto/field.h"
#include "tests/lib/op_random.h"
#include "tests/lib/test.h"

#define ARENA_BYTES (8u << 20)

struct fixture {
    struct arena arena;
    struct op_request request;
    struct op_error error;
};

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof *x);

    assert_non_null(x);
    arena_init(&x->arena, ARENA_BYTES);
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    arena_done(&x->arena);
    free(x);
    return 0;
}

static int read(struct fixture *x, enum op_code op, const char *text)
{
    json_t *object = json_loads(text, 0, NULL);
    int rc;

    assert_non_null(object);
    rc = api_read_request(object, op, &x->arena, &x->request, &x->error);
    json_decref(object);
    return rc;
}

static bool error_says(const struct fixture *x, const char *word)
{
    return memmem(x->error.message.data, x->error.message.len, word, strlen(word)) !=
           NULL;
}

/* Each kind of value: text, bytes that are no text, numbers, also 3.0, booleans, lists,
 * objects; null is as if it were not there. */
static void each_kind_of_value_is_read(void **state)
{
    struct fixture *x = *state;
    const struct op_send_entry *e;

    assert_int_equal(read(x, OP_SEND,
                          "{\"queue\": \"q\", \"entries\": [{\"body\": \"\\u00fc\", "
                          "\"delay\": 3.0, \"keys\": [\"a\", \"b\"], \"tag\": null, "
                          "\"attributes\": {\"n\": 7, \"t\": \"x\", \"b\": true}}, "
                          "{\"body_base64\": \"AP8=\"}]}"),
                     HF_OK);
    assert_int_equal(x->request.send.count, 2);
    e = x->request.send.entries;
    assert_true(slice_equal(e[0].body, slice_text("\xc3\xbc")));
    assert_true(e[0].delay.set);
    assert_int_equal(e[0].delay.value, 3);
    assert_null(e[0].tag.data);
    assert_true(slice_equal(e[1].body, slice_of("\0\xff", 2)));
}

static void ids_and_receipts_are_hexadecimal(void **state)
{
    struct fixture *x = *state;

    assert_int_equal(read(x, OP_GET,
                          "{\"queue\": \"q\", \"id\": \"00000000000000010000000000000"
                          "0fF\"}"),
                     HF_OK);
    assert_int_equal(x->request.get.id.high, 1);
    assert_int_equal(x->request.get.id.low, 255);
    assert_int_equal(read(x, OP_GET, "{\"queue\": \"q\", \"id\": \"xyz\"}"),
                     HF_E_INVALID_ARGUMENT);
    assert_true(error_says(x, "id must be an id"));
}

/* What people write instead of numbers. */
static void numbers_have_words(void **state)
{
    struct fixture *x = *state;
    const struct op_send_entry *e;

    assert_int_equal(
        read(x, OP_SEND,
             "{\"queue\": \"q\", \"entries\": [{\"body\": \"x\", \"delay\": "
             "\"1.5h\"}, {\"body\": \"x\", \"deliver_at\": "
             "\"2031-01-01T01:00:00+01:00\", \"attributes\": {\"a\": \"5m\"}, "
             "\"retry_policy\": {\"initial\": \"2s\", \"steps\": \"1s 5s\"}}]}"),
        HF_OK);
    e = x->request.send.entries;
    assert_int_equal(e[0].delay.value, 5400000);
    assert_int_equal(e[1].deliver_at.value, 1924992000000);
    assert_memory_equal(e[1].attributes.data,
                        "\x81\xa1"
                        "a"
                        "\xa2"
                        "5m",
                        6);
    assert_memory_equal(e[1].retry.data, "\x82\xa7initial\xcd\x07\xd0", 12);
    assert_int_equal(read(x, OP_SETTLE,
                          "{\"queue\": \"q\", \"kind\": \"reject\", \"entries\": "
                          "[{\"receipt\": \"00\"}]}"),
                     HF_OK);
    assert_int_equal(x->request.settle.kind, SETTLE_REJECT);
    assert_int_equal(read(x, OP_PAUSE, "{\"queue\": \"q\", \"mode\": \"none\"}"),
                     HF_OK);
    assert_int_equal(x->request.pause.mode, PAUSE_NONE);
    assert_int_equal(read(x, OP_QUEUE_PURGE,
                          "{\"queue\": \"q\", \"states\": [\"ready\", \"acked\"]}"),
                     HF_OK);
    assert_int_equal(x->request.queue_purge.states,
                     1u << MESSAGE_READY | 1u << MESSAGE_ACKED);
    assert_int_equal(read(x, OP_GRANT_SET,
                          "{\"user\": \"u\", \"scope\": \"*\", \"rights\": "
                          "[\"send\", \"cluster\"]}"),
                     HF_OK);
    assert_int_equal(x->request.grant_set.rights, RIGHT_SEND | RIGHT_CLUSTER);
}

/* Durations and sizes among the settings of a queue are numbers; a name that looks like one
 * is not. */
static void settings_of_a_queue_have_units(void **state)
{
    struct fixture *x = *state;

    assert_int_equal(read(x, OP_QUEUE_SET,
                          "{\"queue\": \"q\", \"attributes\": {\"lease\": \"1s\", "
                          "\"max_bytes\": \"1KiB\", \"dead_letter\": \"5m\"}}"),
                     HF_OK);
    assert_memory_equal(x->request.queue_set.attributes.data,
                        "\x83\xa5lease\xcd\x03\xe8\xa9max_bytes\xcd\x04\x00"
                        "\xab"
                        "dead_letter\xa2"
                        "5m",
                        1 + 6 + 3 + 10 + 3 + 12 + 3);
}

/* How a field is written follows from the table; so must what the table says of it. */
static void times_and_durations_are_told_apart(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < op_all_count; i++) {
        const struct record *record = record_of_request(op_all[i]);

        for (uint32_t k = 0; k < record->count; k++) {
            const struct field *f = &record->fields[k];

            if ((strstr(f->meaning, "Unix ms") != NULL) != field_is_time(f)) {
                fail_msg("%s.%s: \"%s\"", record->name, field_name(f->number),
                         f->meaning);
            }
        }
    }
}

/* A refusal names the member, whoever found it: this reader, or the bounds of the field. */
static void a_refusal_names_the_member(void **state)
{
    static const struct {
        const char *text;
        const char *word;
    } wrong[] = {
        {"[]", "the request must be an object"},
        {"{\"queue\": \"q\", \"entrees\": []}",
         "unknown field entrees in the request, which takes: queue, "},
        {"{\"queue\": 7, \"entries\": [{\"body\": \"x\"}]}", "queue must be a string"},
        {"{\"queue\": \"q\", \"entries\": {}}", "entries must be an array"},
        {"{\"queue\": \"q\", \"entries\": [{\"body\": \"x\", \"delay\": -0.5}]}",
         "delay must be from 0 to 315360000000 ms"},
        {"{\"queue\": \"q\", \"entries\": [{\"body\": \"x\", \"delay\": 1e300}]}",
         "delay must be from 0 to 315360000000 ms"},
        {"{\"queue\": \"q\", \"entries\": [{\"body\": \"x\", \"delay\": \"soon\"}]}",
         "delay is not a duration"},
        {"{\"queue\": \"q\", \"entries\": [{\"body\": \"x\", \"deliver_at\": \"3d\"}]}",
         "deliver_at must be a time"},
        {"{\"queue\": \"q\", \"entries\": [{\"body\": \"x\", \"delay\": -1}]}",
         "entries[0].delay"},
        {"{\"queue\": \"q\", \"entries\": [{\"body_base64\": \"AP8\"}]}",
         "body_base64 must be base64"},
        {"{\"entries\": [{\"body\": \"x\"}]}", "queue is missing"},
    };
    struct fixture *x = *state;

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_int_equal(read(x, OP_SEND, wrong[i].text), HF_E_INVALID_ARGUMENT);
        if (!error_says(x, wrong[i].word)) {
            fail_msg("%s: not \"%s\" but \"%.*s\"", wrong[i].text, wrong[i].word,
                     (int)x->error.message.len, (const char *)x->error.message.data);
        }
    }
}

/* Any reply of any operation becomes an object whose members are fields of its record. */
static void every_reply_becomes_json(void **state)
{
    struct fixture *x = *state;
    struct dice dice = {7};

    for (uint32_t i = 0; i < op_all_count; i++) {
        const struct record *record = record_of_reply(op_all[i]);
        struct op_reply reply;
        json_t *json;

        arena_reset(&x->arena);
        op_random_reply(&dice, op_all[i], OP_FILL_ALL, false, &x->arena, &reply);
        json = api_json_of_reply(&reply);
        assert_non_null(json);
        assert_true(json_object_size(json) <= 2 * record->count); /* with NAME_name */
        assert_true(record->count == 0 || json_object_size(json) > 0);
        json_decref(json);
    }
}

static void a_refusal_becomes_json(void **state)
{
    struct op_error error = {.status = HF_E_QUEUE_NOT_FOUND,
                             .message = slice_text("there is no queue q"),
                             .element = slice_text("queue")};
    json_t *json = api_json_of_error(&error);

    (void)state;
    assert_string_equal(json_string_value(json_object_get(json, "status")),
                        "QueueNotFound");
    assert_string_equal(json_string_value(json_object_get(json, "element")), "queue");
    json_decref(json);
}

int main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(each_kind_of_value_is_read),
        T(ids_and_receipts_are_hexadecimal),
        T(numbers_have_words),
        T(settings_of_a_queue_have_units),
        cmocka_unit_test(times_and_durations_are_told_apart),
        T(a_refusal_names_the_member),
        T(every_reply_becomes_json),
        cmocka_unit_test(a_refusal_becomes_json),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
