/* visitors.c: see visitors.h. */
#include "broker/gateway/net/visitors.h"

#include "proto/clock.h"
#include "proto/crc32c.h"
#include "proto/names.h"

#include <linux/tcp.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#define DOOR_BYTES 16u
#define KEY_BYTES  (LIMIT_USER + 1 + DOOR_BYTES + VISITOR_HOST + VISITOR_PROGRAM)

struct visitor_entry {
    struct visitor_figures figures; /* first: readers have its address */
    struct visitor_entry *prev, *next;
    struct visitor_socket *sockets;
    uint64_t bytes_in, bytes_out; /* of the sockets that it had before */
    UT_hash_handle hh;
    char key[]; /* user, door, host and program, each with its zero */
};

static int64_t now_ms(void)
{
    return clock_system()->wall_ms(clock_system()->ctx);
}

static void entry_free(struct visitor_entry *e)
{
    for (struct visitor_socket *s = e->sockets; s != NULL; s = s->next) {
        s->owner = NULL;
    }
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

static void read_peer(struct visitor_socket *s)
{
    char port[8] = "0";
    struct sockaddr_storage at = {0};
    socklen_t len = sizeof at;

    (void)getpeername(s->fd, (struct sockaddr *)&at, &len); /* or getnameinfo fails */
    socket_address_unmap(&at);
    if (getnameinfo((struct sockaddr *)&at, len, s->host, VISITOR_HOST, port,
                    sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
        put_text(s->host, "?", VISITOR_HOST);
    }
    s->port = (uint16_t)strtoul(port, NULL, 10);
}

/* The bytes that are not counted yet; none when the system does not say. */
static struct visitor_traffic uncounted(const struct visitor_socket *s)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;

    if (getsockopt(s->fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0) {
        return (struct visitor_traffic){0};
    }
    return (struct visitor_traffic){
        .bytes_in = info.tcpi_bytes_received - s->counted_in,
        .bytes_out = info.tcpi_bytes_sent - info.tcpi_bytes_retrans - s->counted_out};
}

void visitor_socket_init(struct visitor_socket *s, int fd)
{
    *s = (struct visitor_socket){.fd = fd};
    read_peer(s);
}

void visitor_socket_done(struct visitor_socket *s)
{
    struct visitor_traffic rest;

    if (s->owner == NULL) {
        return;
    }
    rest = uncounted(s);
    s->counted_in += rest.bytes_in;
    s->counted_out += rest.bytes_out;
    s->owner->bytes_in += rest.bytes_in;
    s->owner->bytes_out += rest.bytes_out;
    DL_DELETE(s->owner->sockets, s);
    s->owner = NULL;
}

void visitor_socket_forward(struct visitor_socket *s, const char *host)
{
    if (host != NULL ? strcmp(s->host, host) != 0 : s->port == 0) {
        visitor_socket_done(
            s); /* disconnecting its last visitor must not hit this one */
    }
    if (host != NULL) {
        put_text(s->host, host, VISITOR_HOST);
        s->port = 0;
    } else if (s->port == 0) {
        read_peer(s);
    }
}

static void adopt(struct visitor_entry *e, struct visitor_socket *s)
{
    if (e == NULL || s == NULL || s->owner == e) {
        return;
    }
    visitor_socket_done(s);
    s->owner = e;
    DL_APPEND(e->sockets, s);
    e->figures.tls_version = s->tls_version;
    e->figures.tls_cipher = s->tls_cipher;
}

struct visitor_traffic visitor_traffic(const struct visitor_figures *v)
{
    const struct visitor_entry *e = (const struct visitor_entry *)v;
    struct visitor_traffic sum = {e->bytes_in, e->bytes_out, 0};

    for (const struct visitor_socket *s = e->sockets; s != NULL; s = s->next) {
        struct visitor_traffic more = uncounted(s);

        sum.bytes_in += more.bytes_in;
        sum.bytes_out += more.bytes_out;
        sum.sockets++;
    }
    return sum;
}

uint32_t visitor_disconnect(const struct visitor_figures *v)
{
    const struct visitor_entry *e = (const struct visitor_entry *)v;
    uint32_t count = 0;

    while (e->sockets != NULL) {
        count += shutdown(e->sockets->fd, SHUT_RDWR) == 0;
        visitor_socket_done(e->sockets);
    }
    return count;
}

void visitor_init(struct visitor *v, struct visitors *all, const char *door,
                  struct visitor_socket *socket, const char *program)
{
    v->all = all;
    v->door = door;
    v->socket = socket;
    put_text(v->host, socket != NULL ? socket->host : "?", sizeof v->host);
    v->port = socket != NULL ? socket->port : 0;
    program = program != NULL ? program : "";
    put_text(v->program, program, sizeof v->program);
    v->program_hash = crc32c(0, program, strlen(program));
    for (char *at = v->program; *at != '\0'; at++) {
        if (*at < ' ' || *at > '~') {
            *at = '?';
        }
    }
}

struct slice visitor_consumer(const struct visitor *v, char room[LIMIT_ACTOR + 1])
{
    const size_t size = LIMIT_ACTOR + 1;
    const size_t hash_size = sizeof "~00000000";
    int len = v->program[0] != '\0' ? snprintf(room, size, "%s %s", v->host, v->program)
              : v->port == 0
                  ? snprintf(room, size, "%s", v->host)
                  : snprintf(room, size, "%s:%u", v->host, (unsigned)v->port);

    if (len > (int)LIMIT_ACTOR) {
        (void)snprintf(room + size - hash_size, hash_size, "~%08x",
                       (unsigned)v->program_hash);
    }
    return slice_text(room);
}

struct slice visitor_address(const struct visitor *v, char room[VISITOR_ADDRESS])
{
    if (v->port == 0) {
        (void)snprintf(room, VISITOR_ADDRESS, "%s", v->host);
    } else {
        (void)snprintf(room, VISITOR_ADDRESS,
                       strchr(v->host, ':') != NULL ? "[%s]:%u" : "%s:%u", v->host,
                       v->port);
    }
    return slice_text(room);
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
    e->figures.who.socket = NULL;
    HASH_ADD_KEYPTR(hh, v->all->table, e->key, len, e);
    if (e->hh.tbl == NULL) {
        free(e);
        return NULL;
    }
    return e;
}

/* Also writes the key and its length. NULL: it is not known. */
static struct visitor_entry *entry_find(const struct visitor *v, const char *user,
                                        char key[KEY_BYTES], unsigned *len)
{
    char *end = put_text(key, user, LIMIT_USER + 1);
    struct visitor_entry *e;

    end = put_text(end, v->door, DOOR_BYTES);
    end = put_text(end, v->host, VISITOR_HOST);
    end = put_text(end, v->program, VISITOR_PROGRAM);
    *len = (unsigned)(end - key);
    HASH_FIND(hh, v->all->table, key, *len, e);
    return e;
}

void visitor_waits(const struct visitor *v, const char *user)
{
    if (v != NULL && v->socket != NULL && v->socket->owner == NULL && v->all != NULL) {
        char key[KEY_BYTES] = "";
        unsigned len;

        adopt(entry_find(v, user, key, &len), v->socket);
    }
}

/* It becomes the latest. NULL: out of memory. */
static struct visitor_entry *entry_use(const struct visitor *v, const char *user)
{
    char key[KEY_BYTES] = "";
    unsigned len;
    struct visitors *all = v->all;
    struct visitor_entry *e = entry_find(v, user, key, &len);

    if (e != NULL) {
        DL_DELETE(all->by_use, e);
    } else {
        e = entry_add(v, key, len);
    }
    if (e != NULL) {
        DL_APPEND(all->by_use, e);
    }
    return e;
}

static bool is_about_messages(enum op_code op)
{
    return op == OP_SEND || op == OP_PUBLISH || op == OP_TOPIC_PREPARE ||
           op == OP_RECEIVE || op == OP_SUBSCRIBE || op == OP_SETTLE || op == OP_TX;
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
    adopt(e, v->socket);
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
