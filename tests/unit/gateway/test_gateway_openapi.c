/* test_gateway_openapi.c: the OpenAPI document is built once, and only a whole one is kept. */
#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/api/api.h"
#include "broker/message/json_memory.h"
#include "tests/lib/test.h"

static unsigned allocations, failing; /* the allocation of this number fails; 0: none */
static struct op_buffer response;

void keep_response(struct http_request *request, unsigned code, const char *type,
                   struct op_buffer *body) __asm__("__wrap_http_answer");
void keep_response(struct http_request *request, unsigned code, const char *type,
                   struct op_buffer *body)
{
    (void)request;
    (void)code;
    (void)type;
    op_buffer_done(&response);
    response = *body;
}

static void *allocate(size_t bytes)
{
    return ++allocations == failing ? NULL : malloc(bytes);
}

static bool fetch(void)
{
    allocations = 0;
    api_handle(NULL,
               &(struct http_request){.method = "GET", .path = "/v1/openapi.json"});
    return !response.failed;
}

static void the_document_is_built_once_and_whole(void **state)
{
    json_t *document;

    (void)state;
    json_memory_watch(allocate);
    failing = 1000;
    assert_false(fetch());
    failing = 0;
    assert_true(fetch());
    assert_true(fetch());
    assert_int_equal(allocations, 0);
    document = json_loadb((const char *)response.data, response.len, 0, NULL);
    assert_non_null(json_object_get(document, "paths"));
    json_decref(document);
}

/* An invalid request gets an error without the counts that every other response has. */
static void errors_do_not_require_the_fields_of_a_reply(void **state)
{
    json_t *document;
    json_t *error;
    json_t *reply;

    (void)state;
    assert_true(fetch());
    document = json_loadb((const char *)response.data, response.len, 0, NULL);
    assert_int_equal(json_unpack(document, "{s:{s:{s:{s:[o, o]}}}}", "components",
                                 "schemas", "RecoverError", "allOf", &error, &reply),
                     0);
    assert_non_null(json_object_get(json_object_get(reply, "properties"), "total"));
    assert_null(json_object_get(reply, "required"));
    json_decref(document);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_document_is_built_once_and_whole),
        cmocka_unit_test(errors_do_not_require_the_fields_of_a_reply)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
