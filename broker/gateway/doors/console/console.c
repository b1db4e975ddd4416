/* console.c: see console.h.
 *
 *     GET    /                   the page; its files are below /console/
 *            /console/session    see sign_in.h
 *     GET    /console/settings   the attributes of queues: types, defaults, meanings
 *     POST   /console/nodes      what each node says of itself; ?digest=1: with a new digest
 *                                ?hour=N, ?day=N: with these samples of node N
 *     POST   /console/clients    the programs behind this gateway
 *     POST   /console/export     see definitions.h, as for /console/import
 *     POST   /console/key        make an access key
 *     POST   /console/push       see push.h, as for /console/push-secret */
#include "broker/gateway/doors/console/console.h"

#include "broker/gateway/doors/console/clients.h"
#include "broker/gateway/doors/console/definitions.h"
#include "broker/gateway/doors/console/files.h"
#include "broker/gateway/doors/console/keys.h"
#include "broker/gateway/doors/console/nodes.h"
#include "broker/gateway/doors/console/push.h"
#include "broker/gateway/doors/console/sign_in.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/net/http_forgery.h"
#include "proto/client/embed.h"
#include "proto/queue_attributes.h"
#include "proto/secret.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FOLDER  "/console/"
#define SESSION "/console/session"
/* Nothing from elsewhere, no script in the page itself, no other page around it, and no text
 * that becomes markup. */
#define POLICY                                                                         \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "  \
    "connect-src 'self'; form-action 'none'; frame-ancestors 'none'; base-uri "        \
    "'none'; "                                                                         \
    "require-trusted-types-for 'script'"

struct console {
    const struct visitors *visitors;
    const struct pusher *pusher;
    const char *key_secret;
    struct workers *workers;
    struct sign_ins sign_ins;
};

struct console *console_open(struct logins *logins, struct workers *workers,
                             const struct visitors *visitors,
                             const struct pusher *pusher, const char *key_secret,
                             const struct proxy_login_config *proxy)
{
    struct console *c = calloc(1, sizeof *c);

    if (c != NULL) {
        c->sign_ins.logins = logins;
        c->sign_ins.proxy = *proxy;
        c->sign_ins.sessions.proxy_secret = proxy->secret;
        c->workers = workers;
        c->visitors = visitors;
        c->pusher = pusher;
        c->key_secret = key_secret;
    }
    return c;
}

void console_close(struct console *c)
{
    if (c != NULL) {
        console_sessions_done(&c->sign_ins.sessions);
    }
    free(c);
}

/* ---- answers ---- */

static const char *type_of(const char *name)
{
    const char *end = strrchr(name, '.');

    return end == NULL                 ? "text/plain"
           : strcmp(end, ".html") == 0 ? "text/html; charset=utf-8"
           : strcmp(end, ".css") == 0  ? "text/css; charset=utf-8"
           : strcmp(end, ".svg") == 0  ? "image/svg+xml"
                                       : "text/javascript; charset=utf-8";
}

static void answer_file(struct http_request *http, const char *name)
{
    const struct console_file *file = console_files;
    struct op_buffer body = {0};

    while (file->name != NULL && strcmp(file->name, name) != 0) {
        file++;
    }
    if (file->name == NULL) {
        http_answer_text(http, 404, "the console has no such file");
        return;
    }
    op_buffer_append(&body, file->data, file->len);
    http_add_header(http, "Content-Security-Policy", POLICY);
    http_add_header(http, "Referrer-Policy", "no-referrer");
    http_answer(http, 200, type_of(name), &body);
}

static void answer_settings(struct call *call)
{
    static const struct {
        const char *name, *type, *choices, *help;
        json_int_t usual, low, high;
    } rows[] = {
#define X(name, number, type, usual, low, high, choices, level, help)                  \
    {#name, #type, choices, help, usual, low, high},
        QUEUE_ATTRIBUTE_MAP(X)
#undef X
    };
    json_t *list = json_array();

    for (size_t i = 0; list != NULL && i < sizeof rows / sizeof rows[0]; i++) {
        json_t *row = json_pack(
            "{s:s, s:s, s:s, s:s, s:I, s:I, s:I}", "name", rows[i].name, "type",
            rows[i].type, "choices", rows[i].choices, "help", rows[i].help, "usual",
            rows[i].usual, "low", rows[i].low, "high", rows[i].high);

        if (json_array_append_new(list, row) != 0) {
            json_decref(list);
            list = NULL;
        }
    }
    console_answer(call, 200, list);
}

static void on_nodes(void *ctx, int status, const char *why, json_t *nodes)
{
    if (status == HF_OK) {
        console_answer(ctx, 200, nodes);
    } else {
        json_decref(nodes);
        console_refuse(ctx, status, slice_text(why));
    }
}

const char *console_login(struct console *c, struct http_request *http)
{
    struct session session;
    const char *login;

    /* A person that cannot be believed has no login. /console/session tells the cause. */
    (void)proxy_login_identify(&c->sign_ins.proxy, http);
    if (console_session_of(&c->sign_ins.sessions, http, &session) &&
        console_session_has_code(&session, http)) {
        login = arena_print(&http->arena, "%s", session.login);
    } else {
        login = proxy_login_token(&c->sign_ins.proxy, http);
    }
    secret_wipe(&session, sizeof session);
    return login;
}

/* ---- which request ---- */

bool console_is_forged(const struct http_request *http)
{
    return strcmp(http->method, "POST") == 0 && !console_is_json(http) &&
           http_may_be_forged(http);
}

static struct console_question question_of(const struct http_request *http)
{
    struct console_question question = {
        .digest = http_parameter(http, "digest") != NULL, .person = http->person};
    const char *day = http_parameter(http, "day");
    const char *node = day != NULL ? day : http_parameter(http, "hour");

    if (node != NULL) {
        question.range = day != NULL ? HISTORY_DAY : HISTORY_HOUR;
        question.node = console_number(node);
    }
    return question;
}

/* The requests that act with the rights of the session. */
static void ask_cluster(struct console *c, struct call *call)
{
    struct http_request *http = call->http;
    const char *login = console_login(c, http);

    if (strcmp(http->method, "POST") != 0 || !console_is_json(http)) {
        console_refuse(call, HF_E_INVALID_ARGUMENT, slice_text("POST a JSON object"));
    } else if (!call_sign_in(call, c->sign_ins.logins, "", login)) {
        return;
    } else if (strcmp(http->path, FOLDER "export") == 0) {
        console_export(call, c->workers, login);
    } else if (strcmp(http->path, FOLDER "import") == 0) {
        console_import(call, c->workers, login);
    } else if (strcmp(http->path, FOLDER "key") == 0) {
        console_key_make(call, c->key_secret);
    } else if (strcmp(http->path, FOLDER "push") == 0) {
        console_push_history(call, c->pusher);
    } else if (strcmp(http->path, FOLDER "push-secret") == 0) {
        console_push_secret(call, c->pusher);
    } else if (strcmp(http->path, FOLDER "clients") == 0) {
        console_clients_list(call, c->visitors);
    } else {
        console_nodes_ask(call->cluster, call->arena, question_of(http), on_nodes,
                          call);
    }
}

bool console_claims(const struct http_request *http)
{
    return strncmp(http->path, FOLDER, strlen(FOLDER)) == 0 ||
           (strcmp(http->path, "/") == 0 && strcmp(http->method, "GET") == 0 &&
            http_parameter(http, "Action") == NULL);
}

void console_handle(struct console *c, struct http_request *http)
{
    struct call *call = call_open_http(http, sizeof *call, console_refuse_error);

    if (call == NULL) {
        return;
    }

    if (strcmp(http->path, FOLDER "nodes") == 0 ||
        strcmp(http->path, FOLDER "clients") == 0 ||
        strcmp(http->path, FOLDER "export") == 0 ||
        strcmp(http->path, FOLDER "import") == 0 ||
        strcmp(http->path, FOLDER "push") == 0 ||
        strcmp(http->path, FOLDER "push-secret") == 0 ||
        strcmp(http->path, FOLDER "key") == 0) {
        ask_cluster(c, call);
    } else if (strcmp(http->path, FOLDER "settings") == 0) {
        answer_settings(call);
    } else if (strcmp(http->path, SESSION) != 0) {
        answer_file(http, strcmp(http->path, "/") == 0 ? "index.html"
                                                       : http->path + strlen(FOLDER));
    } else {
        console_sign_in_handle(&c->sign_ins, call);
    }
}
