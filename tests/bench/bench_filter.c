/* bench_filter.c: publish to a topic whose 256 subscriptions have tag filters or filter
 * expressions. Each message matches one of them, and every expression is evaluated to its end.
 * filters.sh counts the instructions.
 *
 * usage: bench_filter tags|where BATCH PUBLISHES */
#include "proto/check.h"
#include "proto/pack.h"
#include "tests/lib/rig.h"

static void subscribe_all(struct rig *r, bool by_where)
{
    struct op_request request = {.op = OP_TOPIC_CREATE,
                                 .topic_create.topic = slice_text("t")};

    CHECK(rig_apply(r, &request)->error.status == HF_OK);
    for (unsigned i = 0; i < LIMIT_SUBSCRIPTIONS; i++) {
        char name[16], where[64];

        (void)snprintf(name, sizeof name, "region%03u", i);
        (void)snprintf(where, sizeof where, "amount > 100 AND region = '%s'", name);
        CHECK(rig_create(r, name) == HF_OK);
        request = (struct op_request){
            .op = OP_TOPIC_SUBSCRIBE,
            .topic_subscribe = {.topic = slice_text("t"), .queue = slice_text(name)}};
        *(by_where ? &request.topic_subscribe.where : &request.topic_subscribe.filter) =
            slice_text(by_where ? where : name);
        CHECK(rig_apply(r, &request)->error.status == HF_OK);
    }
}

static void publish(struct rig *r, uint32_t batch, unsigned region)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    const struct op_request request = {
        .op = OP_PUBLISH,
        .publish = {.topic = slice_text("t"), .entries = entries, .count = batch}};
    struct op_buffer attributes = {0};
    char name[16];

    (void)snprintf(name, sizeof name, "region%03u", region);
    pack_map(&attributes, 2);
    pack_text(&attributes, slice_text("region"));
    pack_text(&attributes, slice_text(name));
    pack_text(&attributes, slice_text("amount"));
    pack_text(&attributes, slice_text("150.25"));
    for (uint32_t i = 0; i < batch; i++) {
        entries[i] = (struct op_send_entry){
            .body = slice_text("order 17"),
            .tag = slice_text(name),
            .attributes = slice_of(attributes.data, attributes.len)};
    }
    CHECK(rig_apply(r, &request)->publish.results[0].queues == 1);
    op_buffer_done(&attributes);
    rig_fresh(r);
}

int main(int argc, char **argv)
{
    unsigned long batch = argc == 4 ? strtoul(argv[2], NULL, 10) : 0;
    struct rig rig;

    if (batch == 0 || batch > LIMIT_COPIES / LIMIT_SUBSCRIPTIONS) {
        (void)fputs("usage: bench_filter tags|where BATCH(1 to 64) PUBLISHES\n",
                    stderr);
        return 2;
    }
    rig_open_sized(&rig, LEVEL_LOWEST,
                   256u << 20); /* valgrind cannot map the default size */
    rig_level(&rig, 4);
    subscribe_all(&rig, strcmp(argv[1], "where") == 0);
    for (unsigned long i = strtoul(argv[3], NULL, 10); i > 0; i--) {
        publish(&rig, (uint32_t)batch, (unsigned)(i % LIMIT_SUBSCRIPTIONS));
    }
    rig_done(&rig);
    return 0;
}
