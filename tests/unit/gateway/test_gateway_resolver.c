/* test_gateway_resolver.c: dead names do not hold up others. This file replaces getaddrinfo, so
 * no name server is asked. */
#include "broker/gateway/push/resolver.h"
#include "broker/gateway/push/transfer.h"
#include "tests/lib/test.h"

#include <pthread.h>

#define DEAD_NAMES (RESOLVER_LOOKUPS_MAX + 50)

/* ---- the name server ---- */

static pthread_rwlock_t silence =
    PTHREAD_RWLOCK_INITIALIZER; /* dead names wait for it */
static _Atomic int status_of_good;

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **out)
{
    static struct sockaddr_in address = {.sin_family = AF_INET};
    static struct addrinfo found = {.ai_addr = (struct sockaddr *)&address};
    const int status = status_of_good;

    (void)service;
    (void)hints;
    if (strncmp(name, "dead", 4) == 0) {
        (void)pthread_rwlock_rdlock(&silence);
        (void)pthread_rwlock_unlock(&silence);
        return EAI_AGAIN;
    }
    *out = status == 0 ? &found : NULL;
    return status;
}

void freeaddrinfo(struct addrinfo *list)
{
    (void)list;
}

/* ---- the rig ---- */

static uv_loop_t loop;
static struct resolver resolver;
static int64_t now_ms;

static int64_t read_clock(void)
{
    return now_ms;
}

static int setup(void **state)
{
    (void)state;
    now_ms = 1000000;
    status_of_good = 0;
    resolver = (struct resolver){.loop = &loop, .now_ms = read_clock};
    return uv_loop_init(&loop) | pthread_rwlock_wrlock(&silence);
}

/* It ends while the lookups of dead names are still in progress. */
static int teardown(void **state)
{
    (void)state;
    resolver_done(&resolver);
    return uv_run(&loop, UV_RUN_DEFAULT) | uv_loop_close(&loop) |
           pthread_rwlock_unlock(&silence);
}

static void on_resolved(void *ctx, const struct resolved *result)
{
    *(struct resolved *)ctx = *result;
}

/* Wait for the result. Returns the number of addresses. */
static size_t resolve(const char *host)
{
    struct resolved result;
    struct resolver_wait wait = {.done = on_resolved, .ctx = &result};

    (void)resolver_find(&resolver, host, &wait, &result);
    while (wait.name != NULL) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    return result.count;
}

/* Does the name have a result without waiting? */
static bool is_known(const char *host)
{
    struct resolved result;
    struct resolver_wait wait = {0};
    const bool known = resolver_find(&resolver, host, &wait, &result);

    resolver_cancel(&wait);
    return known;
}

static void ask_for_dead_names(unsigned count)
{
    char host[32];

    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(host, sizeof host, "dead%u.test", i);
        assert_false(is_known(host));
    }
}

static void finish_lookups(void)
{
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
}

/* ---- tests ---- */

static void a_new_name_is_resolved_beside_dead_ones(void **state)
{
    (void)state;
    ask_for_dead_names(100);
    assert_int_equal(resolve("good.test"), 1);
}

static void dead_names_cannot_take_the_place_of_one_that_has_worked(void **state)
{
    (void)state;
    assert_int_equal(resolve("good.test"), 1);
    ask_for_dead_names(DEAD_NAMES);
    assert_int_equal(resolver.running[RESOLVER_NEW], RESOLVER_LOOKUPS_MAX);
    now_ms += 60000;
    resolver_sweep(&resolver);
    assert_false(is_known("good.test"));
    assert_int_equal(resolve("good.test"), 1);
}

static void names_that_have_failed_leave_room_for_new_ones(void **state)
{
    (void)state;
    ask_for_dead_names(DEAD_NAMES);
    assert_int_equal(pthread_rwlock_unlock(&silence), 0);
    finish_lookups();
    assert_int_equal(pthread_rwlock_wrlock(&silence), 0);
    ask_for_dead_names(DEAD_NAMES);
    assert_int_equal(resolve("good.test"), 1);
}

static void addresses_outlast_a_silent_name_server_but_not_a_denial(void **state)
{
    static const struct {
        int status;
        int64_t kept_ms;
    } rows[] = {{EAI_AGAIN, 600000}, {EAI_NONAME, 30000}};

    (void)state;
    for (size_t i = 0; i < 2; i++) {
        const int64_t found_ms = now_ms;

        status_of_good = 0;
        assert_int_equal(resolve("good.test"), 1);
        status_of_good = rows[i].status;
        for (now_ms += 25000; now_ms < found_ms + rows[i].kept_ms; now_ms += 25000) {
            assert_true(is_known("good.test"));
            finish_lookups();
        }
        assert_int_equal(resolve("good.test"), 0);
    }
}

static void on_done(void *ctx, const struct push_answer *answer)
{
    *(struct push_answer *)ctx = *answer;
}

static void a_slow_lookup_is_reported_as_one(void **state)
{
    static const struct push_own_ports own = {0};
    struct transfers *set = transfers_open(&resolver, &own, 1);
    const struct parsed_url url = {.host = "dead.test"};
    const struct allow_line line = {0};
    struct push_answer answer = {0};
    const struct transfer_plan plan = {
        .url = &url, .line = &line, .done = on_done, .ctx = &answer};

    (void)state;
    assert_non_null(transfer_begin(set, &plan));
    while (answer.text[0] == '\0') {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    transfers_close(set);
    assert_false(answer.left);
    assert_string_equal(answer.text,
                        "cannot resolve dead.test: no answer within 5000 ms");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_new_name_is_resolved_beside_dead_ones),
        TEST(dead_names_cannot_take_the_place_of_one_that_has_worked),
        TEST(names_that_have_failed_leave_room_for_new_ones),
        TEST(addresses_outlast_a_silent_name_server_but_not_a_denial),
        TEST(a_slow_lookup_is_reported_as_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
