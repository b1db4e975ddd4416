/* finder.h: which nodes there are, which of them leads, and a connection to it.
 *
 * The finder owns one link per known node and asks its own small questions over them
 * (HELLO, NODE_STATUS, PING); everything else that arrives belongs to the client. Only
 * a node that itself says that it leads becomes the leader; what others say of it is a
 * hint where to ask next.
 *
 *   no leader      every known node is asked, side by side, until one says "I lead". It
 *                  answers when it knows who leads, and is asked at most every
 *                  FINDER_PACE_MS.
 *   leader         only its link is used.
 *   leader silent  answers are owed and no byte came for FINDER_QUIET_MS: PING; no
 *                  answer for FINDER_PING_MS more: the others are asked as well. One
 *                  that leads in a higher term replaces it at once, so that a stopped
 *                  or cut-off leader costs no longer than a dead one. After
 *                  FINDER_GIVE_UP_MS the connection counts as dead.
 *   relay          a node names a leader that is not reached within FINDER_RELAY_MS: a second
 *                  connection asks that node to relay. It has an entry of its own, with the
 *                  address "via HOST:PORT", and answers as the leader. The leader's own
 *                  address is then tried every FINDER_RETURN_MS.
 *
 * A term lower than the highest one heard of is no leader: a cut-off old leader does
 * not take the client back.
 *
 * The finder also sets the level of each link. For a leader, that is the cluster's level. Any
 * other node may be behind, so its link gets the highest level that its program knows. */
#ifndef HF_PROTO_FINDER_H
#define HF_PROTO_FINDER_H

#include "proto/limits.h"
#include "proto/client/link.h"
#include "proto/client/login.h"

#define FINDER_NODES_MAX     32u
#define FINDER_PACE_MS       50
#define FINDER_SLOW_PACE_MS  250 /* after FINDER_SLOW_AFTER_MS of searching */
#define FINDER_SLOW_AFTER_MS 3000
#define FINDER_QUIET_MS      150
/* The same when only long polls are out: they are silent by nature. */
#define FINDER_QUIET_WAIT_MS 1000
#define FINDER_BEAT_MS       250 /* that wait is shortened to end on a multiple of this */
#define FINDER_PING_MS       100
#define FINDER_GIVE_UP_MS    2000
#define FINDER_GIVE_UP_MIN_MS 500 /* for a connection that was idle */
#define FINDER_HELLO_MS      2000 /* a node that does not greet by then is tried anew */
#define FINDER_ADDRESS_MS    250  /* to connect, before the next address of a name is tried */
#define FINDER_IDLE_MS       2000 /* links that nobody needs are closed after this */
#define FINDER_LEARN_MS      30000 /* how often the leader is asked for the members */
#define FINDER_SHARED_MS     10000 /* the longest silence that other clients can excuse */
#define FINDER_HEAD_START_MS 500   /* of the leader that other clients know */
#define FINDER_RELAY_MS      200
#define FINDER_REDIAL_MS     1000 /* the same if it names none: a balancer may pick another node */
#define FINDER_RETURN_MS     5000
#define FINDER_WHY           TLS_WHY

struct finder_node {
    bool used;
    bool leads;   /* it said so in its last hello or status */
    bool relay;   /* its address begins with "via " */
    bool due;     /* dial it until it answers or fails; a relay only in a search */
    bool named;   /* by the caller; others were learned and may be forgotten */
    bool greeted; /* HELLO was answered on this link, and the login done if one is wanted */
    char address[LIMIT_ADDRESS + 1];
    uint64_t node; /* its id; 0 until it said */
    uint64_t leader_id, cluster_id; /* as it last said; 0 = unknown */
    struct link link;
    uint64_t hello_id; /* questions that are out, 0 = none */
    uint64_t status_id;
    uint64_t ping_id;
    uint64_t login_id;
    uint64_t ready_id; /* These two are the steps of finder_confirm_level. */
    uint64_t level_id;
    uint64_t confirmed_id; /* The first of them, when they were last asked. */
    bool serves;           /* The answer to the first. */
    struct login_exchange *login; /* under way, else NULL */
    int64_t asked_ms; /* when the last of them was asked */
    int64_t ping_ms;
    int64_t try_ms;       /* connect no sooner */
    int64_t ask_ms;       /* ask for its status no sooner */
    int64_t relay_ms;     /* when the search asks it to relay; 0 = not set */
    int64_t dropped_ms;   /* when an attempt to connect last timed out; 0 = never */
    int64_t refused_ms;   /* when it last said that it does not lead */
    int64_t needed_ms;    /* when it was last needed */
    uint32_t wanted;      /* calls addressed to this very node */
    int refusal;          /* why it did not let us in, HF_OK = it may */
    bool shut; /* it runs, and did not take our login, when it was asked last */
    char why[FINDER_WHY]; /* the last failure, "" = none */
};

/* What the client wants of the finder now. */
struct finder_want {
    bool leader;       /* calls wait for a leader, or are out with it */
    bool flying;       /* answers are owed by the leader */
    bool only_waiting; /* and all of them are long polls */
    int64_t timeout_ms; /* of a call */
};

struct finder_events {
    /* The link to this node is about to be closed: what is out on it will not be
     * answered. */
    void (*lost)(void *ctx, unsigned node);
    /* This node leads now. */
    void (*leads)(void *ctx, unsigned node);
    /* A node that leads, or any if there is nothing to log in with, or every one that is
     * known, did not let us in; nodes[node].refusal and .why say why. Its link is closed
     * already. */
    void (*denied)(void *ctx, unsigned node);
    /* Could every request that is out be repeated on another link? */
    bool (*may_move)(void *ctx);
};

/* What the clients of one thread know about the leader. With it, thousands of waiting clients
 * send one ping for all, and a new client connects to one node only. Zero-initialise. */
struct finder_shared {
    char leader[LIMIT_ADDRESS + 1];
    uint64_t term, cluster_id;
    int64_t heard_ms; /* when any client last heard from it */
    int64_t ping_ms;  /* the first ping after that, if it is later */
    bool tls_failed;  /* after the last client found the leader */
    void (*report)(bool good, const char *text); /* see client_on_report */
    uint64_t reported_term;
    bool reported_lost;
};

struct finder {
    struct finder_node nodes[FINDER_NODES_MAX];
    int leader;        /* index, or -1 */
    uint64_t term;     /* of the leader */
    uint64_t term_max; /* the highest heard of */
    uint64_t cluster_id; /* of the last leader */
    int64_t return_ms;   /* when to try the address of a relayed leader */
    bool doubt;        /* the leader is silent: the others are asked too */
    int64_t search_ms; /* since when a leader is being looked for */
    int64_t owed_ms;   /* since when the leader owes an answer */
    int64_t learn_ms;  /* when to ask the leader for the members */
    int64_t wake_ms;   /* finder_step should run by then */
    uint64_t *next_id; /* request ids are shared with the client's calls */
    const char *actor; /* for HELLO */
    bool release_on_close;
    struct login *login_as;
    struct finder_shared *shared; /* NULL: this client is alone */
    struct link_tls tls; /* set by the client, before the first step */
    bool stale_reads;    /* for HELLO; so, too */
    const struct finder_events *events;
    void *ctx;
    void (*socket_closes)(void *ctx, int fd); /* see client_on_socket_close */
    void *socket_closes_ctx;
    struct arena arena;
};

/* next_id, actor and login_as are borrowed as long as the finder lives. */
void finder_init(struct finder *f, uint64_t *next_id, const char *actor,
                 bool release_on_close, struct login *login_as,
                 const struct finder_events *events, void *ctx);
/* Closes every link; no event is raised. */
void finder_done(struct finder *f);

/* The same, but the finder can be used again. */
void finder_disconnect(struct finder *f);

/* Know this address. Returns its index, or -1: not HOST:PORT, or too many nodes. */
int finder_add(struct finder *f, struct slice address, bool named);

/* The same for the relay through this node. */
int finder_add_relay(struct finder *f, const char *address);
/* An address without the "via " of a relay. */
const char *finder_host_port(const char *address);
/* A learned address, such as 127.0.0.1:7400, leads to another cluster from here. */
bool finder_is_foreign(const struct finder *f, unsigned node);

/* Before the first step. `shared` is borrowed as long as the finder lives. */
void finder_share(struct finder *f, struct finder_shared *shared, int64_t now_ms);
/* The login has its keys: continue the exchanges that wait for them. */
void finder_resume_logins(struct finder *f, int64_t now_ms);

/* Open, ask, doubt and close what is due, and set wake_ms. */
void finder_step(struct finder *f, const struct finder_want *want, int64_t now_ms);

/* A request was written to the leader while none was out. */
void finder_owed(struct finder *f, int64_t now_ms);

/* The level of this node's link is too low for a request, but it may have risen. True: the node
 * has confirmed it since the id `since_id` was taken. False: it is being asked. */
bool finder_confirm_level(struct finder *f, unsigned node, uint64_t since_id, int64_t now_ms);
/* While this is true, no call is written to the node, so that none overtakes another. */
bool finder_asks_level(const struct finder *f, unsigned node);

/* The leader (if it is `node`) does not lead after all: look for another. */
void finder_refused(struct finder *f, unsigned node, int64_t now_ms);
/* Somebody said that this address leads: ask it at once. An absent address is no
 * hint. */
void finder_hint(struct finder *f, struct slice address, int64_t now_ms);

/* This link failed: tell the client, close it, and look elsewhere if it was the
 * leader's. */
void finder_lose(struct finder *f, unsigned node, int64_t now_ms, const char *why);

/* The same, for a reason that will not pass by itself, such as a certificate that is not
 * accepted: the node is tried less often. */
void finder_deny(struct finder *f, unsigned node, int64_t now_ms, int status,
                 const char *why);

/* A whole message arrived from `node`. True: it answered a question of the finder.
 * False: it is the client's. A broken one loses the link. */
bool finder_on_message(struct finder *f, unsigned node, uint64_t id,
                       struct slice message, int64_t now_ms);

/* The leader's link when requests can be written to it, else NULL. */
struct link *finder_leader_link(struct finder *f);
/* The same for one node. */
struct link *finder_link(struct finder *f, unsigned node);
/* The same for whichever node can be asked now, one that does not lead if there is a
 * choice; it is kept for some time. */
struct link *finder_any_link(struct finder *f, unsigned *node, int64_t now_ms);

#endif
