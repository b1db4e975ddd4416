/* lives.c: see lives.h. */
#include "tests/bench/lives.h"

#include "proto/check.h"
#include "proto/clock.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CONNECTIONS_MAX 1024
#define BODY_MAX        65536

struct worker {
    pthread_t thread;
    const struct lives_protocol *protocol;
    void *connection;
    int64_t until_ms;
    uint64_t lives;
};

void lives_fail(const char *what, const char *why)
{
    fprintf(stderr, "%s: %s: %s\n", program_invocation_short_name, what, why);
    exit(1);
}

static void *work(void *ctx)
{
    struct worker *w = ctx;

    while (clock_mono_ms() < w->until_ms) {
        w->lives += w->protocol->round(w->connection);
    }
    return NULL;
}

int lives_main(int argc, char **argv, const struct lives_protocol *protocol)
{
    static struct worker workers[CONNECTIONS_MAX];
    static char body[BODY_MAX + 1];
    int count = argc > 2 ? atoi(argv[2]) : 8;
    int seconds = argc > 3 ? atoi(argv[3]) : 5;
    int bytes = argc > 4 ? atoi(argv[4]) : 100;
    unsigned long long lives = 0;
    int64_t begin_ms;

    if (argc < 2 || count < 1 || count > CONNECTIONS_MAX || seconds < 1 || bytes < 1 ||
        bytes > BODY_MAX) {
        lives_fail("usage", "HOST:PORT [CONNECTIONS] [SECONDS] [BYTES]");
    }
    memset(body, 'x', (size_t)bytes);
    for (int i = 0; i < count; i++) {
        workers[i].protocol = protocol;
        workers[i].connection = protocol->open(argv[1], body);
    }
    begin_ms = clock_mono_ms();
    for (int i = 0; i < count; i++) {
        workers[i].until_ms = begin_ms + seconds * 1000ll;
        CHECK(pthread_create(&workers[i].thread, NULL, work, &workers[i]) == 0);
    }
    for (int i = 0; i < count; i++) {
        CHECK(pthread_join(workers[i].thread, NULL) == 0);
        lives += workers[i].lives;
    }
    printf("{\"connections\":%d,\"seconds\":%d,\"body_bytes\":%d,\"lives\":%llu,"
           "\"lives_per_second\":%.0f}\n",
           count, seconds, bytes, lives,
           (double)lives * 1000 / (double)(clock_mono_ms() - begin_ms));
    return 0;
}
