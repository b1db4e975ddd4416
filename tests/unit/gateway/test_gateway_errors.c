/* test_gateway_errors.c: every status has a kind of error, and every door has words for
 * every kind. */
#include "broker/gateway/call/error.h"
#include "broker/gateway/doors/api/api.h"
#include "broker/gateway/doors/mns/fault.h"
#include "broker/gateway/doors/rocketmq/code.h"
#include "broker/gateway/doors/sqs/fault.h"
#include "tests/lib/test.h"

static const int statuses[] = {
#define X(code, ...) code,
    STATUS_MAP(X)
#undef X
};

#define STATUSES (sizeof statuses / sizeof statuses[0])

/* The beanstalk door and the console choose their words by error_is_client. */
static void every_status_has_a_kind_that_fits_its_class(void **state)
{
    bool used[ERROR_KINDS] = {0};

    (void)state;
    for (size_t i = 0; i < STATUSES; i++) {
        enum error_kind kind = error_kind_of(statuses[i]);

        assert_in_range(kind, ERROR_NONE, ERROR_KINDS - 1);
        assert_int_equal(kind == ERROR_NONE, statuses[i] == HF_OK);
        assert_int_equal(error_is_client(kind),
                         status_class(statuses[i]) == STATUS_CLASS_CLIENT);
        used[kind] = true;
    }
    for (int kind = 0; kind < ERROR_KINDS; kind++) {
        assert_true(used[kind]);
    }
    assert_int_equal(error_kind_of(-9999), ERROR_INTERNAL);
}

/* A row that is missing from a door's table would read as success. */
static void every_door_reports_every_error_as_an_error(void **state)
{
    (void)state;
    for (size_t i = 0; i < STATUSES; i++) {
        const struct op_error error = {.status = statuses[i]};
        struct sqs_refusal sqs;
        struct mns_refusal mns;

        if (error.status == HF_OK) {
            continue;
        }
        assert_false(sqs_fault_from(&sqs, &error));
        assert_false(mns_fault_from(&mns, &error));
        assert_in_range(api_http_code(error.status), 400, 599);
        assert_in_range(sqs_fault_http(sqs.fault), 400, 599);
        assert_in_range(mns_fault_http(mns.fault), 400, 599);
        assert_in_range(rocketmq_code_http(rocketmq_code_of(&error)), 400, 599);
        assert_true(sqs.message[0] != '\0');
        assert_string_equal(mns.message, status_text(error.status));
    }
}

/* Clients decide by these codes whether to retry. */
static void the_codes_of_each_door_are_stable(void **state)
{
    static const struct {
        int status;
        const char *element;
        unsigned api;
        enum sqs_fault sqs;
        enum mns_fault mns;
        enum code rocketmq;
    } rows[] = {
        {HF_E_INVALID_ARGUMENT, "", 400, FAULT_VALUE, MNS_FAULT_ARGUMENT,
         CODE_BAD_REQUEST},
        {HF_E_INVALID_ARGUMENT, "tag", 400, FAULT_VALUE, MNS_FAULT_ARGUMENT,
         CODE_ILLEGAL_TAG},
        {HF_E_TOO_LARGE, "", 413, FAULT_VALUE, MNS_FAULT_ARGUMENT, CODE_BODY_TOO_LARGE},
        {HF_E_UNSUPPORTED, "", 501, FAULT_VALUE, MNS_FAULT_ARGUMENT,
         CODE_NOT_IMPLEMENTED},
        {HF_E_AUTH_FAILED, "", 401, FAULT_TOKEN, MNS_FAULT_KEY, CODE_UNAUTHORIZED},
        {HF_E_ACCESS_DENIED, "", 403, FAULT_ACCESS, MNS_FAULT_ACCESS, CODE_FORBIDDEN},
        {HF_E_QUEUE_NOT_FOUND, "", 404, FAULT_QUEUE_MISSING, MNS_FAULT_QUEUE_MISSING,
         CODE_GROUP_NOT_FOUND},
        {HF_E_MESSAGE_NOT_FOUND, "", 404, FAULT_VALUE, MNS_FAULT_MESSAGE_MISSING,
         CODE_INVALID_RECEIPT},
        {HF_E_NOT_FOUND, "topic", 404, FAULT_VALUE, MNS_FAULT_TOPIC_MISSING,
         CODE_TOPIC_NOT_FOUND},
        {HF_E_NOT_FOUND, "queue", 404, FAULT_VALUE, MNS_FAULT_SUBSCRIPTION_MISSING,
         CODE_TOPIC_NOT_FOUND},
        {HF_E_QUEUE_EXISTS, "", 409, FAULT_QUEUE_EXISTS, MNS_FAULT_QUEUE_EXISTS,
         CODE_BAD_REQUEST},
        {HF_E_RECEIPT_MALFORMED, "", 400, FAULT_RECEIPT, MNS_FAULT_RECEIPT,
         CODE_INVALID_RECEIPT},
        {HF_E_STALE_RECEIPT, "", 409, FAULT_VALUE, MNS_FAULT_MESSAGE_MISSING,
         CODE_INVALID_RECEIPT},
        {HF_E_LEASE_CAP_REACHED, "", 409, FAULT_VALUE, MNS_FAULT_ARGUMENT,
         CODE_ILLEGAL_INVISIBLE_TIME},
        {HF_E_IN_USE, "", 409, FAULT_VALUE, MNS_FAULT_ARGUMENT, CODE_BAD_REQUEST},
        {HF_E_FROZEN, "", 429, FAULT_THROTTLED, MNS_FAULT_THROTTLED,
         CODE_TOO_MANY_REQUESTS},
        {HF_E_QUEUE_FULL, "", 429, FAULT_THROTTLED, MNS_FAULT_THROTTLED,
         CODE_TOO_MANY_REQUESTS},
        {HF_E_DISK_LOW, "", 503, FAULT_UNAVAILABLE, MNS_FAULT_UNAVAILABLE,
         CODE_TOO_MANY_REQUESTS},
        {HF_E_NO_LEADER, "", 503, FAULT_UNAVAILABLE, MNS_FAULT_UNAVAILABLE,
         CODE_TIMEOUT},
        {HF_E_CLOSED, "", 503, FAULT_UNAVAILABLE, MNS_FAULT_UNAVAILABLE, CODE_TIMEOUT},
        {HF_E_UNKNOWN_OUTCOME, "", 504, FAULT_UNAVAILABLE, MNS_FAULT_UNAVAILABLE,
         CODE_TIMEOUT},
        {HF_E_CORRUPT, "", 500, FAULT_INTERNAL, MNS_FAULT_INTERNAL, CODE_SERVER_ERROR},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct op_error error = {.status = rows[i].status,
                                       .element = slice_text(rows[i].element)};
        struct sqs_refusal sqs;
        struct mns_refusal mns;

        (void)sqs_fault_from(&sqs, &error);
        (void)mns_fault_from(&mns, &error);
        assert_int_equal(api_http_code(error.status), rows[i].api);
        assert_int_equal(sqs.fault, rows[i].sqs);
        assert_int_equal(mns.fault, rows[i].mns);
        assert_int_equal(rocketmq_code_of(&error), rows[i].rocketmq);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_status_has_a_kind_that_fits_its_class),
        cmocka_unit_test(every_door_reports_every_error_as_an_error),
        cmocka_unit_test(the_codes_of_each_door_are_stable),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
