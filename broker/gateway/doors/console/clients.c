/* clients.c: see clients.h. */
#include "broker/gateway/doors/console/clients.h"

#include "broker/gateway/doors/console/answer.h"
#include "broker/base/audit_line.h"
#include "proto/client/embed.h"

#define PAGE_ROWS 128u

struct listing {
    struct call *call;
    const struct visitors *visitors;
    uint64_t after;
    uint64_t close; /* 0: none */
    const char *user;
};

/* Takes both. NULL: out of memory, now or before. */
static json_t *append(json_t *list, json_t *item)
{
    if (json_array_append_new(list, item) != 0) {
        json_decref(list);
        return NULL;
    }
    return list;
}

static json_t *describe(const struct visitor_figures *v)
{
    struct op_connection_use uses[USAGE_PLACES];
    uint32_t count = usage_list(&v->usage, uses);
    struct visitor_traffic traffic = visitor_traffic(v);
    json_t *tls = v->tls_version != NULL
                      ? json_sprintf("%s %s", v->tls_version, v->tls_cipher)
                      : NULL;
    json_t *list = json_array();

    for (const struct op_connection_use *u = uses; u < uses + count; u++) {
        bool topic = u->topic.data != NULL;

        list = append(list,
                      json_pack("{so sI sI sI}", topic ? "topic" : "queue",
                                console_text(topic ? u->topic : u->queue), "sent",
                                (json_int_t)u->sent, "received",
                                (json_int_t)u->received, "held", (json_int_t)u->held));
    }
    return json_pack(
        "{sI ss ss ss ss sI sI so so* sI sI sI}", "connection", (json_int_t)v->number,
        "door", v->who.door, "client_address", v->who.host, "actor", v->who.program,
        "user", v->user, "created_at", (json_int_t)v->first_ms, "used_at",
        (json_int_t)v->last_ms, "uses", list, "tls", tls, "bytes_in",
        (json_int_t)traffic.bytes_in, "bytes_out", (json_int_t)traffic.bytes_out,
        "sockets", (json_int_t)traffic.sockets);
}

/* No node sees this action, and only a node knows the name of a token. `v` may be NULL. */
static void audit_disconnect(const struct listing *l, const struct visitor_figures *v,
                             int status)
{
    char from[VISITOR_ADDRESS];

    audit_line(
        &(struct audit_event){.user = slice_text(l->user),
                              .from = visitor_address(l->call->visitor, from),
                              .credential = slice_text("console"),
                              .op = slice_text("CLIENT_DISCONNECT"),
                              .target = slice_text(v != NULL ? v->who.host : "")},
        status_name(status));
}

static void disconnect(const struct listing *l)
{
    const struct visitor_figures *v = visitors_next(l->visitors, NULL);
    uint32_t count = 0;

    while (v != NULL && v->number != l->close) {
        v = visitors_next(l->visitors, v);
    }
    if (v != NULL) {
        count = visitor_disconnect(v);
    }
    audit_disconnect(l, v, v != NULL ? HF_OK : HF_E_NOT_FOUND);
    console_answer(l->call, 200, json_pack("{sI}", "count", (json_int_t)count));
}

static void on_allowed(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    const struct listing *l = ctx;
    const struct visitor_figures *v = visitors_next(l->visitors, NULL);
    json_t *list;

    if (reply == NULL) {
        if (l->close != 0) {
            audit_disconnect(l, NULL, error->status);
        }
        call_refuse(l->call, error);
        return;
    }
    if (l->close != 0) {
        disconnect(l);
        return;
    }
    list = json_array();
    for (; v != NULL && json_array_size(list) < PAGE_ROWS;
         v = visitors_next(l->visitors, v)) {
        if (v->number > l->after) {
            list = append(list, describe(v));
        }
    }
    console_answer(l->call, 200,
                   json_pack("{so sb}", "connections", list, "more", v != NULL));
}

void console_clients_list(struct call *call, const struct visitors *visitors)
{
    const struct op_request proof = {.op = OP_CONNECTION_LIST,
                                     .connection_list.limit = 1};
    struct listing *l = call_alloc(call, sizeof *l);

    if (l != NULL) {
        *l = (struct listing){call, visitors,
                              console_number(http_parameter(call->http, "connection")),
                              console_number(http_parameter(call->http, "close")),
                              client_user(call->cluster)};
        call_try(call, &proof, on_allowed, l);
    }
}
