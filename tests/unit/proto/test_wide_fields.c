/* test_wide_fields.c: field numbers have 16 bits.
 *
 * The protocol has no field above 255 yet. So this program defines the three record_of_
 * functions itself, the linker leaves records.gen.c out, and the real encoder and decoder
 * walk the record below. */
#include "proto/field.h"
#include "tests/lib/test.h"

#define BYTES_FIELD(n, member)                                                         \
    {                                                                                  \
        .number = (n), .kind = KIND_BYTES, .high = 8,                                  \
        .offset = offsetof(struct op_user_set, member)                                 \
    }

/* 259 is 3 if it is cut to a byte. */
static const struct field wide_fields[] = {
    BYTES_FIELD(3, user),
    BYTES_FIELD(259, salt),
    BYTES_FIELD(65535, stored_key),
};

static uint64_t all_three(const void *base)
{
    (void)base;
    return 0x7;
}

static const struct record wide = {.name = "wide",
                                   .fields = wide_fields,
                                   .count = 3,
                                   .bytes = sizeof(struct op_user_set),
                                   .present = all_three};

const struct record *record_of_request(unsigned op)
{
    return op == OP_NOOP ? &wide : NULL;
}

const struct record *record_of_reply(unsigned op)
{
    (void)op;
    return NULL;
}

const struct record *record_of_error(void)
{
    return NULL;
}

static void decode(struct slice bytes, struct op_request *request)
{
    struct op_error error;
    struct arena arena;

    arena_init(&arena, 4096);
    assert_int_equal(op_decode_request(bytes, &arena, request, NULL, &error), HF_OK);
    arena_done(&arena);
}

/* Numbers above 255 are written in full and read back into their own members. */
static void a_number_above_255_survives(void **state)
{
    static const char expected[] = "\x93\x01\x2d\x83"
                                   "\x03\xc4\x01x"
                                   "\xcd\x01\x03\xc4\x01y"
                                   "\xcd\xff\xff\xc4\x01z";
    struct op_request request = {.id = 1, .op = OP_NOOP};
    struct op_buffer bytes = {0};
    struct op_request back;

    (void)state;
    request.user_set.user = slice_text("x");
    request.user_set.salt = slice_text("y");
    request.user_set.stored_key = slice_text("z");
    assert_int_equal(op_encode_request(&request, &bytes), HF_OK);
    assert_int_equal(bytes.len, sizeof expected - 1);
    assert_memory_equal(bytes.data, expected, bytes.len);

    decode(slice_of(bytes.data, bytes.len), &back);
    assert_false(back.skipped);
    assert_true(slice_equal(back.user_set.user, slice_text("x")));
    assert_true(slice_equal(back.user_set.salt, slice_text("y")));
    assert_true(slice_equal(back.user_set.stored_key, slice_text("z")));
    op_buffer_done(&bytes);
}

/* 515 and 65539 equal known numbers in their low 8 or 16 bits, and are skipped. */
static void an_unknown_number_is_not_truncated(void **state)
{
    static const char message[] = "\x93\x01\x2d\x82"
                                  "\xcd\x02\x03\xc4\x01x"
                                  "\xce\x00\x01\x00\x03\xc4\x01y";
    struct op_request back;

    (void)state;
    decode(slice_of(message, sizeof message - 1), &back);
    assert_true(back.skipped);
    assert_null(back.user_set.user.data);
    assert_null(back.user_set.salt.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_number_above_255_survives),
        cmocka_unit_test(an_unknown_number_is_not_truncated),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
