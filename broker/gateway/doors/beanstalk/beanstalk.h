/* beanstalk.h: the door for programs of beanstalkd: its text protocol, at a port of its own.
 *
 *     connection --line, and the body of a put--> command --> answer --> next line
 *                        \-- gone: its reserved jobs are released, then it is freed
 *
 * One command of a connection runs at a time; the others wait in its buffer. */
#ifndef HF_BROKER_GATEWAY_DOORS_BEANSTALK_BEANSTALK_H
#define HF_BROKER_GATEWAY_DOORS_BEANSTALK_BEANSTALK_H

#include <stddef.h>
#include <stdbool.h>
#include <stdint.h>

struct beanstalk;
struct hf_client;

struct beanstalk_config {
    int listen_fd; /* bound and listening; taken */
    struct hf_client *cluster;
    struct visitors *visitors;
    /* A command was answered, so long after it came, with what HTTP code would say it. */
    void (*answered)(void *ctx, unsigned code, bool waited, bool gone, uint64_t us);
    void *ctx;
};

int beanstalk_open(const struct beanstalk_config *config, struct beanstalk **out);
/* Every command must have been answered. Accepts NULL. */
void beanstalk_close(struct beanstalk *b);
/* Take no new connections and no new jobs, and leave those that are there. */
void beanstalk_stop(struct beanstalk *b);
/* Connections that are open, or whose jobs are being released. */
size_t beanstalk_connections(const struct beanstalk *b);

/* For poll(2): readable when beanstalk_turn has something to do. */
int beanstalk_descriptor(const struct beanstalk *b);
void beanstalk_turn(struct beanstalk *b, bool readable);
/* Ask at each turn: its calls to the cluster should wait so long for further ones. */
int64_t beanstalk_wait_us(struct beanstalk *b);

#endif
