/* lives.h: the load that bench_sqs, bench_mns and bench_native have in common: each
 * connection sends a batch of 10, receives up to 10, and deletes these, again and again. */
#ifndef HF_TESTS_BENCH_LIVES_H
#define HF_TESTS_BENCH_LIVES_H

#define LIVES_BATCH 10u

struct lives_protocol {
    /* Connect, and make the queue. Borrows both texts; all lives until the process ends. */
    void *(*open)(const char *address, const char *body);
    /* Send, receive and delete once; how many messages were deleted. */
    unsigned (*round)(void *connection);
};

/* The whole program, with the arguments HOST:PORT [CONNECTIONS] [SECONDS] [BYTES]. Prints a
 * line of JSON. */
int lives_main(int argc, char **argv, const struct lives_protocol *protocol);
_Noreturn void lives_fail(const char *what, const char *why);

#endif
