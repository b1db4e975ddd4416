/* actor.h: one client of the workload, which is one thread, and what all of them need.
 *
 * The roles: sender.c, publisher.c (topics), planner.c (schedules), ticker.c (recurring
 * messages), redriver.c, pauser.c, replayer.c, receiver.c, mover.c (transactions),
 * keeper.c (heartbeats), subscriber.c (push), looker.c. Nearly each has a half that
 * uses libholdfast and one that speaks the protocol by itself. */
#ifndef HF_TESTS_ATTACK_ACTOR_H
#define HF_TESTS_ATTACK_ACTOR_H

#include "tests/attack/workload.h"

#include "proto/holdfast.h"

#include <pthread.h>
#include <stdatomic.h>

#define ACTOR_QUEUES 8
#define HANG_MS      15000 /* beyond the bound of a call */
#define BATCH_MAX    20u
#define NAME_BYTES   64u /* of queues */

struct actor;
struct held;

struct role {
    const char *name;
    void (*open)(struct actor *a);
    void (*work)(struct actor *a); /* once; is called again until the end */
    void (*close)(struct actor *a);
    bool sends;     /* ends before the draining */
    bool rings;     /* ends with it, by a last message for who still waits */
    bool holds;     /* messages, in `held` */
    bool decides;   /* itself what becomes of them: nothing is drawn */
    bool publishes; /* each number stands for WORKLOAD_COPIES messages */
    uint8_t share;  /* of the rate at which the workload sends, in percent */
    uint8_t queues[ACTOR_QUEUES]; /* those it works on */
    uint8_t queue_count;
};

struct actor {
    struct workload *w;
    const struct role *role;
    pthread_t thread;
    bool running;
    uint8_t number; /* of the actor, and of the sender its messages name */
    uint64_t random;
    atomic_llong must_end_ms; /* the call it is in; 0 = none */
    atomic_int doing;
    char name[24];
    struct hf_client *client;
    struct caller caller;
    struct answer answer;
    /* who sends */
    atomic_uint sent; /* numbers given out */
    uint32_t batch;
    uint8_t *bodies; /* BATCH_MAX of BODY_MAX */
    int64_t next_ms;
    /* who receives */
    struct held *held; /* HELD_MAX */
    size_t held_count;
    void *own; /* of its role */
};

/* Scheduled messages that planners share, so that they get in each other's way. */
#define PLANS_MAX 64
struct plan {
    uint32_t sender, number; /* `number` of QUEUE_PLANS */
    struct message_id id;
    uint32_t version; /* as far as is known */
    int64_t due_ms;   /* about, on this machine's clock */
};
struct plans {
    pthread_mutex_t mutex;
    size_t count; /* all that were ever added */
    struct plan items[PLANS_MAX];
};

struct workload {
    struct cluster *c;
    struct history *h;
    struct verdict *v;
    struct workload_options o;
    int64_t start_ms;
    char addresses[CLUSTER_NODES * 32];
    char queues[WORKLOAD_QUEUES][NAME_BYTES];
    char topic[NAME_BYTES];
    uint32_t level; /* of the cluster: lower where nodes of a release take part */
    struct plans plans;
    struct actor actors[WORKLOAD_ACTORS];
    atomic_bool calm, stop_senders, drain, stop;
    /* What a read that begins now must show at least. */
    atomic_ullong known_sent[WORKLOAD_QUEUES], known_acked[WORKLOAD_QUEUES];
    atomic_ullong known_index;
    atomic_ullong confirmed, unknown, refused, deliveries, acked, closed;
};

uint64_t draw(struct actor *a);
int64_t draw_below(struct actor *a, int64_t n);
bool chance(struct actor *a, unsigned percent);
uint8_t draw_queue(struct actor *a); /* one of its role's */

/* Wait until this moment, or until senders are to end. */
void wait_until(const struct actor *a, int64_t at_ms);

/* A call begins (of this enum event_kind) that must end within its bound; it ended. */
void busy(struct actor *a, int doing, int64_t bound_ms);
void idle(struct actor *a);
bool draining(const struct actor *a);
/* The end of the round is near, or there: nothing that takes long is begun. */
bool ending(const struct actor *a);

/* Outcomes of the layer below the library: no answer means unknown. */
int wire_status(int rc);
void stamp_library(struct event *e, struct actor *a);
void stamp_wire(struct event *e, const struct actor *a, const struct answer *got);

void known_index(struct workload *w, uint64_t index);
/* Write a send down. */
void count_send(struct workload *w, const struct event *e);

void library_open(struct actor *a);
void library_close(struct actor *a);
void wire_actor_open(struct actor *a);
void wire_actor_close(struct actor *a);
/* Numbered requests from now on. False: not now. */
bool wire_session(struct actor *a);

/* ---- what the roles do ---- */

void library_send(struct actor *a);
void wire_send(struct actor *a);
void library_receive(struct actor *a);
void wire_receive(struct actor *a);
void library_move(struct actor *a);
void wire_move(struct actor *a);
void library_look(struct actor *a);
void wire_look(struct actor *a);
void library_publish(struct actor *a);
void wire_publish(struct actor *a);
void wire_publisher_close(struct actor *a);
void library_plan(struct actor *a);
void wire_plan(struct actor *a);
void keeper_open(struct actor *a);
void keeper_close(struct actor *a);
void wire_keeper_open(struct actor *a);
void wire_keeper_close(struct actor *a);
void library_keep(struct actor *a);
void wire_keep(struct actor *a);
void consumer_open(struct actor *a);
void library_consume(struct actor *a);
void consumer_close(struct actor *a);
void subscriber_open(struct actor *a);
void wire_subscribe(struct actor *a);
void subscriber_close(struct actor *a);
void library_redrive(struct actor *a);
void library_pause(struct actor *a);
void library_replay(struct actor *a);
void ticker_open(struct actor *a);
void library_tick(struct actor *a);
void library_take_ticks(struct actor *a);
void ticker_close(struct actor *a);

#endif
