/* test_excuse_levels.c: the command EXCUSE exists from level 8 on. */
#include "proto/bytes.h"
#include "raftlog/machine/frozen/excuse.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

static int apply_excuse(struct rig *r)
{
    uint8_t body[EXCUSE_BODY_BYTES] = {0};
    const struct command excuse = {.type = COMMAND_EXCUSE,
                                   .body = slice_of(body, sizeof body)};

    bytes_put_i64(body, r->now_ms);
    entry_reset(&r->entry);
    assert_int_equal(entry_add(&r->entry, &excuse), HF_OK);
    entry_seal(&r->entry, r->now_ms);
    return rig_apply_entry(r, slice_of(r->entry.buffer.data, r->entry.buffer.len));
}

/* Release 0.6.0 stops at it too, because it does not know the command. */
static void a_node_stops_at_an_excuse_below_level_8(void **state)
{
    assert_int_equal(apply_excuse(*state), HF_E_VERSION_UNSUPPORTED);
}

static void an_excuse_covers_leases_at_level_8(void **state)
{
    struct rig *r = *state;

    assert_int_equal(apply_excuse(r), HF_OK);
    assert_true(excuse_covers(r->machine, r->now_ms));
}

#define AT_LEVEL(level, f) rig_test_at(level, f, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        AT_LEVEL(7, a_node_stops_at_an_excuse_below_level_8),
        AT_LEVEL(8, an_excuse_covers_leases_at_level_8),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
