/* test_history_search.c: a search of a topic's history finds exactly the matches, newest first, and skips
 * what cannot match (routing/history_filter.h). The body of a message is its place in the history. */
#include "proto/bytes.h"
#include "proto/pack.h"
#include "proto/receipt.h"
#include "raftlog/level.h"
#include "raftlog/machine/routing/history_walk.h"
#include "raftlog/machine/routing/topic_history.h"
#include "raftlog/rules/rocketmq_note.h"
#include "tests/lib/rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define TOPIC        slice_text("t")
#define MESSAGES_MAX 12000U
#define FOUND_MAX    64U
#define TEXT_BYTES   48U
#define HOUR_MS      3600000LL

#define MUST(code, member, ...)                                                        \
    succeeded(rig_apply(                                                               \
        &w.rig, &(struct op_request){.op = OP_##code, .member = {__VA_ARGS__}}))

static struct {
    struct rig rig;
    struct message_id publishes[MESSAGES_MAX];
    uint32_t count;
} w;

struct found {
    uint32_t places[FOUND_MAX];
    uint32_t count;
    uint32_t requests;
    uint64_t visited;
    uint64_t reads;
};

static struct op_reply *succeeded(struct op_reply *reply)
{
    assert_int_equal(reply->error.status, HF_OK);
    return reply;
}

static void open_at_level(uint32_t level)
{
    w.count = 0;
    rig_open_at(&w.rig, LEVEL_LOWEST);
    rig_level(&w.rig, level);
    MUST(TOPIC_CREATE, topic_create, .topic = TOPIC);
    MUST(TOPIC_HISTORY, topic_history, .topic = TOPIC, .keep_ms = HOUR_MS);
}

/* The verification fails if a filter outlives its messages. */
static void close_topic(void)
{
    rig_verify(&w.rig);
    MUST(TOPIC_DELETE, topic_delete, .topic = TOPIC, .force = true);
    (void)rig_fire_due(&w.rig);
    rig_verify(&w.rig);
    rig_done(&w.rig);
}

static void pass(int64_t ms)
{
    w.rig.now_ms += ms;
    MUST(NOOP, noop, .body = slice_text(""));
    (void)rig_fire_due(&w.rig);
}

/* ---- producers ---- */

static struct slice key_of(char text[TEXT_BYTES], uint32_t place, uint32_t which)
{
    (void)snprintf(text, TEXT_BYTES, "order-%u-%u", place, which);
    return slice_text(text);
}

static struct slice id_of(char text[TEXT_BYTES], uint32_t place)
{
    (void)snprintf(text, TEXT_BYTES, "01ABCDEF%026X", place);
    return slice_text(text);
}

static void add_field(struct op_buffer *note, uint8_t number, struct slice text)
{
    const uint8_t head[] = {(uint8_t)((number << 3) | 2), (uint8_t)text.len};

    op_buffer_append(note, head, sizeof head);
    op_buffer_append(note, text.data, text.len);
}

/* As from the gateway: the note has the id and all keys, and the record has the first key. */
static void publish_one(uint32_t key_count, int64_t timer_ms)
{
    struct op_buffer note = {0};
    struct op_buffer attributes = {0};
    struct op_buffer keys = {0};
    char text[TEXT_BYTES];
    uint8_t body[4];

    add_field(&note, 3, id_of(text, w.count));
    for (uint32_t i = 0; i < key_count; i++) {
        add_field(&note, 2, key_of(text, w.count, i));
    }
    pack_map(&attributes, 1);
    pack_text(&attributes, slice_text(NOTE_ROCKETMQ));
    pack_bytes(&attributes, slice_of(note.data, note.len));
    pack_array(&keys, 1);
    pack_text(&keys, key_of(text, w.count, 0));
    bytes_put_u32(body, w.count);
    struct op_send_entry e = {.body = slice_of(body, sizeof body),
                              .attributes = slice_of(attributes.data, attributes.len),
                              .keys = slice_of(keys.data, keys.len),
                              .delay = {timer_ms != 0, timer_ms}};

    rig_fresh(&w.rig);
    const struct op_reply *reply = MUST(PUBLISH, publish, .topic = TOPIC, .entries = &e,
                                        .count = 1, .route_when_due = timer_ms != 0);

    assert_int_equal(reply->publish.results->error.status, HF_OK);
    w.publishes[w.count++] = reply->publish.results->topic_message_id;
    op_buffer_done(&note);
    op_buffer_done(&attributes);
    op_buffer_done(&keys);
}

static void publish(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        publish_one(1, 0);
    }
}

/* ---- searches ---- */

static struct found search(struct op_topic_search op)
{
    struct op_request request = {.op = OP_TOPIC_SEARCH, .topic_search = op};
    struct store *store = w.rig.machine->store;
    const uint64_t reads = store_work(store).reads;
    struct found found = {0};

    request.topic_search.topic = TOPIC;
    request.topic_search.limit = 7;
    request.topic_search.newest_first = true;
    rig_fresh(&w.rig);
    do {
        struct op_reply reply = {.op = OP_TOPIC_SEARCH};

        machine_read(w.rig.machine, &request, w.rig.now_ms, &w.rig.arena, &reply);
        const struct op_topic_search_reply *page = &succeeded(&reply)->topic_search;

        for (uint32_t i = 0; i < page->count; i++) {
            assert_true(found.count < FOUND_MAX);
            found.places[found.count++] = bytes_get_u32(page->messages[i].body.data);
        }
        found.requests++;
        found.visited += page->searched;
        request.topic_search.cursor = page->cursor;
    } while (request.topic_search.cursor.len > 0);
    found.reads = store_work(store).reads - reads;
    return found;
}

static struct found by_key(uint32_t place, uint32_t which)
{
    char text[TEXT_BYTES];

    return search((struct op_topic_search){.key = key_of(text, place, which)});
}

static struct found by_id(struct slice id)
{
    return search((struct op_topic_search){.producer_id = id});
}

/* Find a message by its key, its producer's id in lower case, and the id of its publish. Returns the most
 * messages that one of these searches has visited. */
static uint64_t find_in_all_ways(uint32_t place)
{
    char lower[TEXT_BYTES];
    char published[MESSAGE_ID_TEXT];
    uint64_t most = 0;

    (void)snprintf(lower, sizeof lower, "01abcdef%026x", place);
    message_id_format(w.publishes[place], published);
    const struct found ways[] = {by_key(place, 0), by_id(slice_text(lower)),
                                 by_id(slice_text(published))};

    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        assert_int_equal(ways[i].count, 1);
        assert_int_equal(ways[i].places[0], place);
        most = ways[i].visited > most ? ways[i].visited : most;
    }
    return most;
}

/* ---- the tests ---- */

static void ten_million_messages_need_at_most_20_requests(void **state)
{
    const uint64_t times_as_many = (10000000 / MESSAGES_MAX) + 1;
    char text[TEXT_BYTES];

    (void)state;
    open_at_level(LEVEL_HIGHEST);
    publish(MESSAGES_MAX / 2);
    const uint64_t reads_of_half = by_key(MESSAGES_MAX, 0).reads;

    publish(MESSAGES_MAX / 2);
    /* A search visits only the open block and that of the message, at any size. */
    const uint32_t places[] = {0, MESSAGES_MAX / 2, MESSAGES_MAX - 1};

    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        assert_in_range(find_in_all_ways(places[i]), 1, HISTORY_FILTER_PRINTS);
    }
    const struct found absent[] = {by_key(MESSAGES_MAX, 0),
                                   by_id(id_of(text, MESSAGES_MAX))};

    for (size_t i = 0; i < sizeof absent / sizeof absent[0]; i++) {
        assert_int_equal(absent[i].count, 0);
        assert_int_equal(absent[i].requests, 1);
        assert_in_range(absent[i].visited, 1, HISTORY_FILTER_PRINTS / 2);
    }
    /* What grows is the number of filters. Each takes one read, and a request reads a step of them. */
    const struct queue *history = topic_history_find(w.rig.machine, TOPIC);
    struct history_filter filter;
    uint64_t filters = 0;

    for (bool more = history_filter_seek(w.rig.machine, history, UINT64_MAX, &filter);
         more; more = history_filter_next(w.rig.machine, history, &filter)) {
        filters++;
    }
    assert_in_range(2 + ((filters + 1) * times_as_many / HISTORY_WALK_FILTERS), 3, 20);
    assert_true(absent[0].reads <=
                reads_of_half + filters + 8ULL * HISTORY_FILTER_PRINTS);
    close_topic();
}

static void a_walk_goes_on_where_its_step_of_filters_has_ended(void **state)
{
    char text[TEXT_BYTES];
    struct history_walk walk;
    enum history_step step = HISTORY_PAUSED;
    uint64_t below = UINT64_MAX;
    uint64_t id = 0;
    uint32_t pauses = 0;

    (void)state;
    open_at_level(LEVEL_HIGHEST);
    publish(1000);
    const struct queue *history = topic_history_find(w.rig.machine, TOPIC);
    const struct history_terms terms =
        history_filter_terms(key_of(text, 0, 0), (struct slice){0}, 0);

    for (; step == HISTORY_PAUSED; pauses++, below = walk.high) {
        assert_true(pauses < 20);
        history_walk_open(&walk, w.rig.machine, history, 0, INT64_MAX, below);
        history_walk_skip_by(&walk, terms);
        walk.filters_left = 1;
        while ((step = history_walk_next(&walk, &id)) == HISTORY_MESSAGE) {
        }
    }
    assert_true(pauses >= 1000 / (HISTORY_FILTER_PRINTS / 2));
    assert_int_equal(id, w.publishes[0].low + 1);
    close_topic();
}

static void a_history_from_before_level_11_stays_searchable(void **state)
{
    (void)state;
    open_at_level(10);
    publish(1500);
    assert_int_equal(by_key(MESSAGES_MAX, 0).visited, 1500);
    rig_level(&w.rig, 11);
    publish(1000);
    assert_in_range(by_key(MESSAGES_MAX, 0).visited, 1501,
                    1500 + HISTORY_FILTER_PRINTS);
    for (uint32_t place = 0; place < w.count; place += 137) {
        (void)find_in_all_ways(place);
    }
    (void)find_in_all_ways(1499);
    (void)find_in_all_ways(1500);
    close_topic();
}

/* That includes timers, messages with more keys than a filter holds, and gaps between the ids. */
static void every_message_is_found_until_it_leaves(void **state)
{
    static const uint32_t key_counts[] = {1, 1, 9, 1, 2, 230, 1, 231, 400, 1, 30};
    const uint32_t kinds = sizeof key_counts / sizeof key_counts[0];

    (void)state;
    open_at_level(LEVEL_HIGHEST);
    assert_int_equal(rig_create(&w.rig, "other"), HF_OK);
    for (uint32_t place = 0; place < 400; place++) {
        publish_one(place < 100 ? key_counts[place % kinds] : 1,
                    place % 7 == 0 ? 500 : 0);
        for (uint32_t i = 0; place % 50 == 0 && i < place; i++) {
            (void)rig_send(&w.rig, "other", "x");
        }
        pass(10);
    }
    pass(500);
    for (uint32_t place = 0; place < w.count; place++) {
        (void)find_in_all_ways(place);
        if (place < 100) {
            assert_int_equal(by_key(place, key_counts[place % kinds] - 1).count, 1);
        }
    }
    pass(HOUR_MS - 2000);
    rig_verify(&w.rig);
    assert_int_equal(by_key(1, 0).count, 0);
    (void)find_in_all_ways(399);
    pass(HOUR_MS);
    rig_verify(&w.rig);
    publish(1);
    (void)find_in_all_ways(400);
    close_topic();
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ten_million_messages_need_at_most_20_requests),
        cmocka_unit_test(a_walk_goes_on_where_its_step_of_filters_has_ended),
        cmocka_unit_test(a_history_from_before_level_11_stays_searchable),
        cmocka_unit_test(every_message_is_found_until_it_leaves),
    };

    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
