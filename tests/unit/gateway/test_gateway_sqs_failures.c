/* test_gateway_sqs_failures.c: an SQS call of which one request or one allocation fails gives
 * the whole response or an error. This file takes the place of the HTTP port. */
#include "broker/gateway/doors/sqs/sqs.h"
#include "broker/message/json_memory.h"
#include "tests/lib/fake_cluster.h"
#include "tests/lib/fake_http.h"
#include "tests/lib/test.h"

static struct {
    const char *target;
    int cancel_status;
    unsigned allocations, failing; /* the allocation of this number fails; 0: none */
    bool counting;                 /* from the cluster's first answer on */
    unsigned code;
    char body[4096];
} t;

const char *http_header(const struct http_request *request, const char *name)
{
    (void)request;
    return strcmp(name, "X-Amz-Target") == 0 ? t.target : NULL;
}

void http_query(const struct http_request *request, http_form_fn visit, void *ctx)
{
    (void)request;
    (void)visit;
    (void)ctx;
}

bool http_form(const struct http_request *request, http_form_fn visit, void *ctx)
{
    http_query(request, visit, ctx);
    return false;
}

void http_answer(struct http_request *request, unsigned code, const char *type,
                 struct op_buffer *body)
{
    (void)request;
    (void)type;
    t.code = body->failed ? 503 : code;
    (void)snprintf(t.body, sizeof t.body, "%.*s", (int)body->len,
                   body->len > 0 ? (const char *)body->data : "");
    op_buffer_done(body);
}

static void fake_cluster(const struct op_request *request, call_done_fn done, void *ctx)
{
    struct op_queue_info queue = {.name = slice_text("mail"),
                                  .attributes = slice_text("\x80"),
                                  .labels = slice_text("\x81\xa4team\xa2us")};
    struct op_message leased = {.id.low = 7};
    struct op_reply reply = {.op = request->op};

    t.counting = true;
    if (request->op == OP_MODIFY && t.cancel_status != HF_OK) {
        done(ctx, &(struct op_error){.status = t.cancel_status}, NULL);
        return;
    }
    if (request->op == OP_QUEUE_SHOW || request->op == OP_QUEUE_LIST) {
        reply.queue_list = (struct op_queue_list_reply){.queues = &queue, .count = 1};
    } else if (request->op == OP_PEEK) {
        reply.receive = (struct op_receive_reply){.messages = &leased, .count = 1};
    }
    done(ctx, NULL, &reply);
}

static void *allocate(size_t bytes)
{
    return t.counting && ++t.allocations == t.failing ? NULL : malloc(bytes);
}

static unsigned call(const char *target, const char *body)
{
    struct http_request request = {
        .method = "POST", .path = "/", .body = slice_text(body)};

    t.target = target;
    t.counting = false;
    t.allocations = 0;
    arena_init(&request.arena, 1u << 20);
    sqs_handle(&(struct sqs_config){.key_secret = ""}, NULL, &request);
    arena_done(&request.arena);
    return t.code;
}

static void a_purge_fails_if_a_leased_message_stays(void **state)
{
    static const char purge[] = "{\"QueueUrl\": \"mail\"}";

    (void)state;
    t.cancel_status = HF_E_MESSAGE_NOT_FOUND;
    assert_int_equal(call("AmazonSQS.PurgeQueue", purge), 200);
    t.cancel_status = HF_E_NO_LEADER;
    assert_in_range(call("AmazonSQS.PurgeQueue", purge), 500, 599);
}

static void no_response_lacks_a_part_when_memory_is_short(void **state)
{
    static const char *const calls[][2] = {
        {"AmazonSQS.ListQueues", "{}"},
        {"AmazonSQS.ListQueueTags", "{\"QueueUrl\": \"mail\"}"},
        {"AmazonSQS.GetQueueAttributes",
         "{\"QueueUrl\": \"mail\", \"AttributeNames\": [\"All\"]}"}};
    char whole[sizeof t.body];

    (void)state;
    json_memory_watch(allocate);
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        unsigned allocations;

        t.failing = 0;
        assert_int_equal(call(calls[i][0], calls[i][1]), 200);
        memcpy(whole, t.body, sizeof whole);
        allocations = t.allocations;
        assert_int_not_equal(allocations, 0);
        for (t.failing = 1; t.failing <= allocations; t.failing++) {
            if (call(calls[i][0], calls[i][1]) < 500) {
                assert_string_equal(t.body, whole);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_purge_fails_if_a_leased_message_stays),
        cmocka_unit_test(no_response_lacks_a_part_when_memory_is_short),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
