/* test_policy.c: what policies do to the making of queues. The model draws more cases. */
#include "proto/limits.h"
#include "raftlog/rules/pattern.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

#include <fnmatch.h>

#define NOTHING slice_text("\x80")

static int set(struct rig *r, const char *prefix, struct slice attributes, uint32_t max)
{
    const struct op_request request = {
        .op = OP_POLICY_SET,
        .policy_set = {.pattern = slice_text(arena_print(&r->arena, "%s*", prefix)),
                       .attributes = attributes,
                       .queues_max = max}};

    return rig_apply(r, &request)->error.status;
}

/* `pair` is a map of one attribute. */
static bool has(struct rig *r, const char *queue, struct slice pair)
{
    struct slice all = rig_stats(r, queue)->attributes;

    return memmem(all.data, all.len, pair.data + 1, pair.len - 1) != NULL;
}

static void the_maker_wins_and_then_the_longer_prefix(void **state)
{
    struct rig *r = *state;

    set(r, "mail", rig_attribute(r, "lease", 2000), 0);
    set(r, "mail/", rig_attribute(r, "max_failures", 4), 0);
    set(r, "mail/slow", rig_attribute(r, "lease", 3000), 0);
    rig_checkpoint(r);
    rig_reopen(r);
    rig_create(r, "mai");
    rig_create(r, "mail/slow");
    rig_create_with(r, "mail/own", "lease", 5000, NULL);
    assert_true(has(r, "mai", rig_attribute(r, "lease", 30000)));
    assert_true(has(r, "mail/slow", rig_attribute(r, "lease", 3000)));
    assert_true(has(r, "mail/slow", rig_attribute(r, "max_failures", 4)));
    assert_true(has(r, "mail/own", rig_attribute(r, "lease", 5000)));
}

static void a_queue_can_be_made_again_whatever_became_of_its_policy(void **state)
{
    struct rig *r = *state;

    rig_create(r, "q-old");
    set(r, "q", rig_attribute(r, "lease", 2000), 2);
    assert_int_equal(rig_create(r, "q-new"), HF_OK);
    assert_int_equal(rig_create(r, "q-third"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_create(r, "q-old"), HF_OK);
    set(r, "q", NOTHING, 0);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(rig_create(r, "q-new"), HF_OK);
    assert_int_equal(rig_create_with(r, "q-new", "lease", 5000, NULL),
                     HF_E_QUEUE_EXISTS);
}

static void a_deleted_dead_letter_queue_can_be_made_again(void **state)
{
    struct rig *r = *state;
    struct slice dead = rig_attribute_text(r, "dead_letter", "q-dead");
    /* Below level 4, a queue would lose its expired messages without its dead-letter queue. */
    const bool parks_expired = machine_level(r->machine) >= 4;

    assert_int_equal(set(r, "q", dead, 0), HF_E_INVALID_ARGUMENT);
    rig_create(r, "q-dead");
    assert_int_equal(set(r, "q", dead, 0), HF_OK);
    rig_apply(r, &(struct op_request){.op = OP_QUEUE_DELETE,
                                      .queue_delete.queue = slice_text("q-dead")});
    assert_int_equal(rig_create(r, "q-parks"), HF_OK);
    assert_int_equal(set(r, "q-", rig_attribute_text(r, "on_expire", "dead_letter"), 0),
                     HF_OK);
    assert_int_equal(rig_create(r, "q-expires"),
                     parks_expired ? HF_OK : HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_create(r, "q-dead"), HF_OK);
    rig_create(r, "q");
    assert_false(has(r, "q-dead", dead));
    assert_true(has(r, "q", dead));
}

static void the_number_of_policies_is_bounded(void **state)
{
    struct rig *r = *state;
    const char *last = "";

    for (unsigned i = 0; i < LIMIT_POLICIES; i++) {
        last = arena_print(&r->arena, "%0*u", (int)LIMIT_PATTERN - 1, i);
        assert_int_equal(set(r, last, NOTHING, 1), HF_OK);
    }
    assert_int_equal(set(r, "more", NOTHING, 1), HF_E_INVALID_ARGUMENT);
    assert_int_equal(set(r, last, NOTHING, 2), HF_OK);
    assert_int_equal(set(r, last, NOTHING, 0), HF_OK);
    assert_int_equal(set(r, "more", NOTHING, 1), HF_OK);
}

static struct op_reply *store(struct rig *r, const char *pattern,
                              struct op_policy_set op)
{
    op.pattern = slice_text(pattern);
    return rig_apply(r, &(struct op_request){.op = OP_POLICY_SET, .policy_set = op});
}

static void an_override_reaches_every_queue_and_holds(void **state)
{
    struct rig *r = *state;
    struct op_policy_set op = {.attributes = rig_attribute(r, "max_messages", 7),
                               .override = true};
    uint32_t changed = 0;

    for (unsigned i = 0; i < 600; i++) {
        rig_create(r, arena_print(&r->arena, "q%u", i));
    }
    do {
        const struct op_reply *reply = store(r, "q*,!*9", op);

        assert_in_range(reply->policy_set.changed, 1, 256);
        changed += reply->policy_set.changed;
        op.after = reply->policy_set.after;
    } while (op.after.len > 0);
    assert_int_equal(changed, 540);
    for (int again = 0; again < 2; again++) {
        assert_int_equal(rig_create_with(r, "q", "max_messages", 50, NULL), HF_OK);
        assert_true(has(r, "q", op.attributes));
    }
    assert_int_equal(rig_set(r, "q1", "max_messages", 8), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_set(r, "q1", "lease", 8000), HF_OK);
    assert_int_equal(rig_set(r, "q9", "max_messages", 8), HF_OK);
    op.attributes = NOTHING;
    store(r, "q*,!*9", op);
    assert_int_equal(rig_set(r, "q1", "max_messages", 8), HF_OK);
}

static void a_policy_spares_its_dead_letter_queue_and_makes_no_ring(void **state)
{
    struct rig *r = *state;
    const struct op_policy_set op = {
        .attributes = rig_attribute_text(r, "dead_letter", "dead"), .existing = true};
    const struct op_reply *reply;

    rig_create(r, "dead");
    rig_create(r, "last");
    rig_create(r, "work");
    rig_set_text(r, "dead", "dead_letter", "last");
    reply = store(r, "*", op);
    assert_int_equal(reply->policy_set.changed, 1);
    assert_int_equal(reply->policy_set.skipped, 1);
    assert_true(has(r, "work", op.attributes));
}

static void a_policy_that_cannot_work_is_refused(void **state)
{
    static const char *const bad[] = {"a,",    ",a", "!a", "a,!", "[",   "[]",
                                      "[b-a]", "a]", "^a", "a b", "a|b", "[!a]"};
    const struct op_policy_set op = {.attributes = NOTHING, .queues_max = 1};
    struct rig *r = *state;

    assert_int_equal(set(r, "", rig_attribute(r, "delay", 31536000000), 0), HF_OK);
    assert_int_equal(set(r, "", rig_attribute(r, "delay", 31536000001), 0),
                     HF_E_INVALID_ARGUMENT);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(store(r, bad[i], op)->error.status, HF_E_INVALID_ARGUMENT);
    }
    store(r, "ab*,ac,!abc", op);
    assert_int_equal(rig_create(r, "abc"), HF_OK);
    assert_int_equal(rig_create(r, "ac"), HF_OK);
    assert_int_equal(rig_create(r, "ab"), HF_E_INVALID_ARGUMENT);
}

/* The n-th of all texts that are made of these pieces. */
static struct slice nth(unsigned n, const char *const *pieces, unsigned count,
                        char text[64])
{
    for (char *at = text; n > 0; n = (n - 1) / count) {
        at = stpcpy(at, pieces[(n - 1) % count]);
    }
    return slice_text(text);
}

static void short_patterns_match_as_in_a_shell(void **state)
{
    static const char *const pieces[] = {"a", "b", "-", "*", "?", "[a-b]", "[a-]"};
    char pattern[64];
    char name[64];
    struct pattern_automaton automaton;

    (void)state;
    for (unsigned p = 1; p <= 2800; p++) {
        assert_true(pattern_is_valid(nth(p, pieces, 7, pattern)));
        pattern_compile(slice_text(pattern), &automaton);
        for (unsigned n = 1; n <= 363; n++) {
            bool fits = pattern_fits(slice_text(pattern), nth(n, pieces, 3, name));

            assert_int_equal(fits, fnmatch(pattern, name, 0) == 0);
            assert_int_equal(fits, pattern_run(&automaton, slice_text(name)));
        }
    }
}

/* The padding moves the other parts across each border between two words of the automaton. */
static void a_compiled_pattern_of_several_parts_matches_alike(void **state)
{
    static const char *const pieces[] = {"a", "b", "\xff"};
    static const char parts[] = ",a*b?,!*[a-b]ba,b";
    struct pattern_automaton automaton;
    char pattern[LIMIT_PATTERN + 1];
    char name[64];

    (void)state;
    for (size_t padding = 1; padding + sizeof parts <= sizeof pattern; padding++) {
        memset(pattern, '?', padding);
        memcpy(pattern + padding, parts, sizeof parts);
        pattern_compile(slice_text(pattern), &automaton);
        for (unsigned n = 1; n <= 363; n++) {
            const struct slice text = nth(n, pieces, 3, name);

            assert_int_equal(pattern_run(&automaton, text),
                             pattern_fits(slice_text(pattern), text));
        }
    }
}

static void a_limit_follows_deletions_and_restarts(void **state)
{
    const struct op_request delete = {.op = OP_QUEUE_DELETE,
                                      .queue_delete.queue = slice_text("a1")};
    struct rig *r = *state;

    rig_create(r, "a1");
    rig_create(r, "b1");
    set(r, "a", rig_attribute(r, "lease", 2000), 0);
    rig_create(r, "a2");
    set(r, "a", NOTHING, 3);
    assert_int_equal(rig_create(r, "a3"), HF_OK);
    assert_int_equal(rig_create(r, "a4"), HF_E_INVALID_ARGUMENT);
    set(r, "a", NOTHING, 4);
    assert_int_equal(rig_create(r, "a4"), HF_OK);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(rig_create(r, "a5"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(rig_apply(r, &delete)->error.status, HF_OK);
    assert_int_equal(rig_create(r, "a5"), HF_OK);
    assert_int_equal(rig_create(r, "a6"), HF_E_INVALID_ARGUMENT);
}

#define TEST(name)         cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown_sound)
#define AT_LEVEL(level, f) rig_test_at(level, f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_maker_wins_and_then_the_longer_prefix),
        TEST(a_queue_can_be_made_again_whatever_became_of_its_policy),
        TEST(a_deleted_dead_letter_queue_can_be_made_again),
        AT_LEVEL(3, a_deleted_dead_letter_queue_can_be_made_again),
        TEST(the_number_of_policies_is_bounded),
        TEST(an_override_reaches_every_queue_and_holds),
        TEST(a_policy_spares_its_dead_letter_queue_and_makes_no_ring),
        TEST(a_policy_that_cannot_work_is_refused),
        TEST(short_patterns_match_as_in_a_shell),
        TEST(a_compiled_pattern_of_several_parts_matches_alike),
        TEST(a_limit_follows_deletions_and_restarts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
