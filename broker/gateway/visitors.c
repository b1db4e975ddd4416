/* visitors.c: see visitors.h. */
#include "broker/gateway/visitors.h"

#include "proto/client/client.h"
#include "proto/clock.h"

#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#define DOOR_BYTES 16u

struct visitor_entry {
    struct visitor_figures figures; /* first: readers have its address */
    struct visitor_entry *prev, *next;
    UT_hash_handle hh;
    char key[]; /* user, door, host and program, each with its zero */
};

static int64_t now_ms(void)
{
    return clock_system()->wall_ms(clock_system()->ctx);
}

static void entry_free(struct visitor_entry *e)
{
    usage_done(&e->figures.usage);
    free(e);
}

void visitors_done(struct visitors *all)
{
    HASH_CLEAR(hh, all->table);
    while (all->by_use != NULL) {
        struct visitor_entry *e = all->by_use;

        all->by_use = e->next;
        entry_free(e);
    }
}

/* Returns the place behind the zero. */
static char *put_text(char *to, const char *text, size_t size)
{
    size_t len = strnlen(text, size - 1);

    memcpy(to, text, len);
    to[len] = '\0';
    return to + len + 1;
}

void visitor_host(int fd, char host[VISITOR_HOST])
{
    struct sockaddr_storage at;
    socklen_t len = sizeof at;

    if (getpeername(fd, (struct sockaddr *)&at, &len) != 0 ||
        getnameinfo((struct sockaddr *)&at, len, host, VISITOR_HOST, NULL, 0,
                    NI_NUMERICHOST) != 0) {
        put_text(host, "?", VISITOR_HOST);
    }
}

void visitor_init(struct visitor *v, struct visitors *all, const char *door,
                  const char *host, const char *program)
{
    v->all = all;
    v->door = door;
    put_text(v->host, host != NULL ? host : "?", sizeof v->host);
    put_text(v->program, program != NULL ? program : "", sizeof v->program);
    for (char *at = v->program; *at != '\0'; at++) {
        if (*at < ' ' || *at > '~') {
            *at = '?';
        }
    }
}

const char *visitor_user(const struct hf_client *cluster)
{
    return cluster->login.user != NULL ? cluster->login.user
                                       : cluster->login.token_user;
}

/* NULL: out of memory. */
static struct visitor_entry *entry_add(const struct visitor *v, const char *key,
                                       unsigned len)
{
    struct visitor_entry *e = calloc(1, sizeof *e + len);

    if (e == NULL) {
        return NULL;
    }
    memcpy(e->key, key, len);
    e->figures = (struct visitor_figures){
        .number = ++v->all->numbers, .who = *v, .user = e->key, .first_ms = now_ms()};
    HASH_ADD_KEYPTR(hh, v->all->table, e->key, len, e);
    if (e->hh.tbl == NULL) {
        free(e);
        return NULL;
    }
    return e;
}

/* It becomes the latest. NULL: out of memory. */
static struct visitor_entry *entry_use(const struct visitor *v, const char *user)
{
    char key[LIMIT_USER + 1 + DOOR_BYTES + VISITOR_HOST + VISITOR_PROGRAM] = "";
    char *end = put_text(key, user, LIMIT_USER + 1);
    struct visitors *all = v->all;
    struct visitor_entry *e;

    end = put_text(end, v->door, DOOR_BYTES);
    end = put_text(end, v->host, VISITOR_HOST);
    end = put_text(end, v->program, VISITOR_PROGRAM);
    HASH_FIND(hh, all->table, key, (unsigned)(end - key), e);
    if (e != NULL) {
        DL_DELETE(all->by_use, e);
    } else {
        e = entry_add(v, key, (unsigned)(end - key));
    }
    if (e != NULL) {
        DL_APPEND(all->by_use, e);
    }
    return e;
}

static bool is_about_messages(enum op_code op)
{
    return op == OP_SEND || op == OP_PUBLISH || op == OP_RECEIVE ||
           op == OP_SUBSCRIBE || op == OP_SETTLE || op == OP_TX;
}

void visitor_note(const struct visitor *v, const char *user,
                  const struct op_request *request, const struct op_receive_reply *got)
{
    struct visitor_entry *e =
        v != NULL && v->all != NULL && is_about_messages(request->op)
            ? entry_use(v, user)
            : NULL;

    if (e == NULL) {
        return;
    }
    e->figures.last_ms = now_ms();
    usage_request(&e->figures.usage, request);
    if (got != NULL) {
        usage_receive(&e->figures.usage, 0, got);
    }
    if (HASH_COUNT(v->all->table) > VISITORS_MAX) {
        e = v->all->by_use;
        DL_DELETE(v->all->by_use, e);
        HASH_DEL(v->all->table, e);
        entry_free(e);
    }
}

const struct visitor_figures *visitors_next(const struct visitors *all,
                                            const struct visitor_figures *after)
{
    const struct visitor_entry *e =
        after != NULL ? ((const struct visitor_entry *)after)->hh.next : all->table;

    return e != NULL ? &e->figures : NULL;
}
