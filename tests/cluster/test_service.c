/* test_service.c: a node and a gateway tell systemd, which this test plays, when they are
 * ready. */
#include "tests/lib/cases.h"
#include "tests/lib/gateway.h"

#include <stdlib.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

/* The socket that the programs talk to which are started from now on. */
static int open_manager(struct cluster *c, int node)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    struct timeval limit = {.tv_sec = PATIENCE_MS / 1000};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    assert_true(fd >= 0);
    assert_true(snprintf(at.sun_path, sizeof at.sun_path, "%s/notify%d", c->dir, node) <
                (int)sizeof at.sun_path);
    (void)unlink(at.sun_path);
    assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit), 0);
    setenv("NOTIFY_SOCKET", at.sun_path, 1);
    return fd;
}

/* Start a node as a unit of Type=notify does. The socket that it talks to. */
static int start(struct cluster *c, int node)
{
    int fd = open_manager(c, node);

    node_start(c, node);
    unsetenv("NOTIFY_SOCKET");
    return fd;
}

static void assert_told(int fd, const char *expected)
{
    char text[256] = {0};

    assert_true(recv(fd, text, sizeof text - 1, 0) > 0);
    assert_string_equal(text, expected);
}

/* `systemctl start` on one machine after the other founds a cluster: the first does not
 * wait for the last. */
static void a_founder_is_started_without_the_others(void **state)
{
    struct cluster *c = cluster_prepare(NULL);
    int fd = start(c, 1);

    (void)state;
    assert_told(fd, "READY=1");
    close(fd);
    cluster_stop(c);
}

/* An upgrade of one machine after the other stops the next node only then. */
static void a_member_is_started_when_it_serves(void **state)
{
    struct cluster *c = cluster_start(NULL);
    int node = cluster_follower(c);
    int fd;

    (void)state;
    assert_int_equal(node_term(c, node), 0);
    fd = start(c, node);
    assert_told(fd, "READY=1");
    assert_true(node_ready(c, node));
    assert_int_equal(node_term(c, node), 0);
    assert_told(fd, "STOPPING=1");
    close(fd);
    cluster_stop(c);
}

/* A machine boots although the cluster of its gateway is down. */
static void a_gateway_is_started_without_its_cluster(void **state)
{
    struct cluster *c = cluster_prepare(NULL);
    struct gateway g = {0};
    int fd = open_manager(c, 0);

    (void)state;
    gateway_start(&g, c, NULL);
    unsetenv("NOTIFY_SOCKET");
    assert_told(fd, "READY=1");
    assert_int_equal(gateway_term(&g), 0);
    assert_told(fd, "STOPPING=1");
    close(fd);
    cluster_stop(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_founder_is_started_without_the_others),
        cmocka_unit_test(a_member_is_started_when_it_serves),
        cmocka_unit_test(a_gateway_is_started_without_its_cluster),
    };

    return cmocka_run_group_tests_name("service", tests, NULL, NULL);
}
