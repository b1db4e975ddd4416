/* sign_in.c: see sign_in.h. */
#include "broker/gateway/doors/console/sign_in.h"

#include "broker/base/audit_line.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/console/answer.h"
#include "broker/gateway/doors/console/nodes.h"
#include "proto/client/embed.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <stdio.h>

/* One request. */
struct signing {
    struct sign_ins *all;
    struct call *call;
    struct visitor client;
    struct session session;
    const char *credential; /* for the audit log */
    struct throttle_key key;
    bool counted; /* as a failure, in advance */
    enum proxy_choice next_choice;
    struct proxy_login proxy;
    void (*checked)(struct signing *s, int status, struct slice why);
    uint8_t hash[SECRET_HASH_BYTES];
    uint8_t credential_hash[SECRET_HASH_BYTES];
};

/* ---- responses ---- */

static void audit(const struct signing *s, const char *op, int status)
{
    const char *person = s->call->http->person;
    char room[VISITOR_ADDRESS];
    const struct audit_event event = {.user = slice_text(s->session.user),
                                      .from = visitor_address(&s->client, room),
                                      .person =
                                          slice_text(person != NULL ? person : ""),
                                      .credential = slice_text(s->credential),
                                      .op = slice_text(op)};

    audit_line(&event, status_name(status));
}

static void respond(struct signing *s, int status, struct slice why)
{
    char code[SESSION_CODE_BYTES];

    secret_wipe(s->session.login, sizeof s->session.login);
    if (status != HF_OK) {
        console_refuse(s->call, status, why);
        return;
    }
    console_session_code(&s->session, code);
    console_answer(s->call, 200,
                   json_pack("{s:b, s:o*, s:s}", "signed_in", 1, "user",
                             console_text(slice_text(s->session.user)), "code", code));
}

/* "" deletes the cookie. */
static void set_cookie(const struct signing *s, const char *value)
{
    bool secure = strncmp(http_base(s->call->http), "https", 5) == 0;

    http_add_header(
        s->call->http, "Set-Cookie",
        arena_print(s->call->arena, "%s=%s; Path=/; HttpOnly; SameSite=Strict%s%s",
                    console_session_cookie_name(s->call->http), value,
                    secure ? "; Secure" : "", value[0] == '\0' ? "; Max-Age=0" : ""));
}

/* ---- asking the cluster ---- */

static void on_checked_anywhere(void *ctx, int status, const char *why, json_t *nodes)
{
    struct signing *s = ctx;

    json_decref(nodes);
    s->checked(s, status, slice_text(why));
}

/* Without a leader any member may check the login, so that an operator can see why. */
static void on_checked(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct signing *s = ctx;

    if (reply != NULL) {
        s->checked(s, HF_OK, slice_text(""));
    } else if (error->status == HF_E_NO_LEADER || error->status == HF_E_TIMEOUT) {
        console_nodes_ask(s->call->cluster, s->call->arena,
                          (struct console_question){.person = s->call->http->person},
                          on_checked_anywhere, s);
    } else {
        s->checked(s, error->status, error->message);
    }
}

/* Does the cluster accept the session's login? The answer goes to s->checked. */
static void check_login(struct signing *s)
{
    const struct op_request status = {.op = OP_NODE_STATUS};
    struct hf_error error;

    s->call->cluster = logins_find(s->all->logins, s->session.login, &error);
    if (s->call->cluster != NULL) {
        call_try(s->call, &status, on_checked, s);
    } else {
        s->checked(
            s, error.status == HF_E_INVALID_ARGUMENT ? HF_E_AUTH_FAILED : error.status,
            slice_text(error.sentence));
    }
}

static void set_sign_in(struct signing *s, struct slice credential, int64_t ttl_ms,
                        call_done_fn done)
{
    const struct op_request request = {
        .op = OP_SIGN_IN_SET,
        .sign_in_set = {.user = slice_text(s->session.user),
                        .hash = slice_of(s->hash, sizeof s->hash),
                        .credential = credential,
                        .ttl_ms = ttl_ms}};

    secret_hash(slice_text(s->session.cookie), s->hash);
    call_try(s->call, &request, done, s);
}

/* ---- who is signed in ---- */

/* Does the cluster also answer without a login? */
static void on_open(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    console_answer(ctx, 200,
                   json_pack("{s:b, s:b}", "signed_in", 0, "open",
                             reply != NULL || error->status != HF_E_AUTH_FAILED));
}

static void describe_nobody(struct signing *s)
{
    const struct op_request status = {.op = OP_NODE_STATUS};
    struct call *call = s->call;
    struct hf_error error;

    call->cluster = logins_find(s->all->logins, NULL, &error);
    if (call->cluster == NULL) {
        console_answer(call, 200, json_pack("{s:b, s:b}", "signed_in", 0, "open", 0));
    } else {
        call_try(call, &status, on_open, call);
    }
}

static void describe_person(struct signing *s);

/* The page keeps the user that it is told, so only a rejected login leads to the next user. After any
 * other error, the page asks again. */
static void on_person_checked(struct signing *s, int status, struct slice why)
{
    secret_wipe(s->session.login, sizeof s->session.login);
    if (status == HF_E_AUTH_FAILED) {
        describe_person(s);
        return;
    }
    audit(s, "CONSOLE_SIGN_IN", status);
    if (status != HF_OK) {
        console_refuse(s->call, status, why);
        return;
    }
    console_answer(s->call, 200,
                   json_pack("{s:b, s:s, s:o*, s:s}", "signed_in", 1, "user",
                             s->proxy.user, "person",
                             console_text(slice_text(s->call->http->person)), "code",
                             s->proxy.code));
}

/* Try the next user that the proxy's person may have. */
static void describe_person(struct signing *s)
{
    const char *person = s->call->http->person;

    if (person == NULL) {
        describe_nobody(s);
        return;
    }
    s->credential = "proxy";
    while (s->next_choice < PROXY_CHOICES) {
        if (proxy_login_derive(&s->all->proxy, person, s->next_choice++, &s->proxy)) {
            memcpy(s->session.user, s->proxy.user, sizeof s->proxy.user);
            memcpy(s->session.login, s->proxy.token, sizeof s->proxy.token);
            secret_wipe(s->proxy.token, sizeof s->proxy.token);
            s->checked = on_person_checked;
            check_login(s);
            return;
        }
    }
    s->session.user[0] = '\0';
    audit(s, "CONSOLE_SIGN_IN", HF_E_AUTH_FAILED);
    console_answer(s->call, 200,
                   json_pack("{s:b, s:b, s:o*}", "signed_in", 0, "open", 0, "person",
                             console_text(slice_text(person))));
}

/* An unreachable cluster signs nobody out. It checks every later request anyway. */
static void describe(struct signing *s, int status, struct slice why)
{
    if (status == HF_E_AUTH_FAILED) {
        console_session_forget(&s->all->sessions, &s->session);
        secret_wipe(s->session.login, sizeof s->session.login);
        describe_person(s);
    } else {
        respond(s, HF_OK, why);
    }
}

/* ---- signing in ---- */

static void end_sign_in(struct signing *s, int status, struct slice why)
{
    if (status == HF_OK) {
        set_cookie(s, s->session.browser_cookie);
    }
    audit(s, "CONSOLE_SIGN_IN", status);
    respond(s, status, why);
}

static void begin_local(struct signing *s)
{
    if (!console_session_draw(&s->all->sessions, s->call->http, &s->session, true)) {
        end_sign_in(s, HF_E_IO, slice_text("cannot get random bytes from the system"));
    } else if (!console_session_keep(&s->all->sessions, &s->session)) {
        end_sign_in(s, HF_E_MEMORY_LOW, slice_text("the gateway is out of memory"));
    } else {
        end_sign_in(s, HF_OK, slice_text(""));
    }
}

/* An operator must also get in when the cluster cannot write. */
static void on_stored(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    if (reply != NULL) {
        end_sign_in(ctx, HF_OK, slice_text(""));
    } else if (error->status == HF_E_AUTH_FAILED) {
        end_sign_in(ctx, error->status, error->message);
    } else {
        begin_local(ctx);
    }
}

/* False: no node has asked for the login. */
static bool hash_credential(struct signing *s)
{
    (void)snprintf(s->session.user, sizeof s->session.user, "%s",
                   client_user(s->call->cluster));
    return client_credential_hash(s->call->cluster, s->credential_hash);
}

static void begin_session(struct signing *s, int status, struct slice why)
{
    throttle_add(&s->all->throttle, s->key, (status == HF_E_AUTH_FAILED) - s->counted,
                 clock_mono_ms());
    if (status != HF_OK) {
        end_sign_in(s, status, why);
    } else if (hash_credential(s) &&
               console_session_draw(&s->all->sessions, s->call->http, &s->session,
                                    false)) {
        set_sign_in(s, slice_of(s->credential_hash, sizeof s->credential_hash),
                    LIMIT_SIGN_IN_MS, on_stored);
    } else {
        begin_local(s);
    }
}

/* A line feed separates user and password for logins_find, so neither may have one. */
static bool read_login(const json_t *given, struct signing *s)
{
    const char *token = json_string_value(json_object_get(given, "token"));
    const char *user = json_string_value(json_object_get(given, "user"));
    const char *password = json_string_value(json_object_get(given, "password"));
    char *login = s->session.login;

    if (token != NULL && *token != '\0') {
        s->credential = "token";
        return (size_t)snprintf(login, SESSION_LOGIN_BYTES, "%s", token) <
                   SESSION_LOGIN_BYTES &&
               strchr(token, '\n') == NULL;
    }
    if (user == NULL || password == NULL || *user == '\0' ||
        strchr(user, '\n') != NULL || strchr(password, '\n') != NULL ||
        strlen(user) >= sizeof s->session.user) {
        return false;
    }
    s->credential = "password";
    memcpy(s->session.user, user, strlen(user) + 1);
    return (size_t)snprintf(login, SESSION_LOGIN_BYTES, "%s\n%s", user, password) <
           SESSION_LOGIN_BYTES;
}

static void refuse_throttled(struct signing *s, int64_t wait_ms)
{
    const char *seconds =
        arena_print(s->call->arena, "%" PRId64, (wait_ms + 999) / 1000);

    http_add_header(s->call->http, "Retry-After", seconds);
    end_sign_in(
        s, HF_E_RATE_LIMITED,
        slice_text(arena_print(
            s->call->arena,
            "too many failed sign-ins from your address: try again in %s s", seconds)));
}

/* A new guess counts as a failure until it is checked, so parallel guesses gain nothing. */
static void sign_in(struct signing *s)
{
    json_t *given = json_read(s->call->http->body, 0, NULL);
    bool valid = console_is_json(s->call->http) && read_login(given, s);
    int64_t now_ms = clock_mono_ms();
    int64_t wait_ms;

    json_decref(given);
    if (!valid) {
        respond(s, HF_E_INVALID_ARGUMENT,
                slice_text("enter a user name and password, or a token"));
        return;
    }
    s->key = throttle_key(s->client.host, s->session.user);
    wait_ms = throttle_wait_ms(&s->all->throttle, s->key, now_ms);
    if (wait_ms > 0) {
        refuse_throttled(s, wait_ms);
        return;
    }
    s->counted = !logins_has(s->all->logins, s->session.login);
    throttle_add(&s->all->throttle, s->key, s->counted, now_ms);
    s->checked = begin_session;
    check_login(s);
}

/* ---- extending and signing out ---- */

static void on_extended(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    respond(ctx, reply != NULL ? HF_OK : error->status,
            reply != NULL ? slice_text("") : error->message);
}

static void extend(struct signing *s, bool signed_in)
{
    if (!signed_in) {
        respond(s, HF_E_AUTH_FAILED, slice_text("you are not signed in"));
    } else if (s->session.local) { /* each request extends it */
        respond(s, HF_OK, slice_text(""));
    } else if (call_sign_in(s->call, s->all->logins, "", s->session.login)) {
        set_sign_in(s, (struct slice){0}, LIMIT_SIGN_IN_MS, on_extended);
    }
}

static void confirm_sign_out(struct signing *s)
{
    secret_wipe(s->session.login, sizeof s->session.login);
    set_cookie(s, "");
    console_answer(s->call, 200, json_pack("{s:b}", "signed_in", 0));
}

/* The node ends the session's connections, which may lose the reply. */
static void on_end_checked(struct signing *s, int status, struct slice why)
{
    (void)why;
    audit(s, "CONSOLE_SIGN_OUT", status == HF_E_AUTH_FAILED ? HF_OK : HF_E_UNAVAILABLE);
    if (status == HF_E_AUTH_FAILED) {
        confirm_sign_out(s);
        return;
    }
    set_cookie(s, "");
    respond(s, HF_E_UNAVAILABLE,
            slice_text("this browser is signed out, but the cluster could not end the "
                       "session: it expires within eight hours"));
}

static void on_ended(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct signing *s = ctx;

    if (reply != NULL) {
        audit(s, "CONSOLE_SIGN_OUT", HF_OK);
        confirm_sign_out(s);
    } else if (error->status == HF_E_AUTH_FAILED) { /* it had ended, or never existed */
        confirm_sign_out(s);
    } else {
        s->checked = on_end_checked;
        check_login(s);
    }
}

static void sign_out(struct signing *s, bool signed_in)
{
    if (!signed_in) {
        confirm_sign_out(s);
    } else if (s->session.local) {
        console_session_forget(&s->all->sessions, &s->session);
        audit(s, "CONSOLE_SIGN_OUT", HF_OK);
        confirm_sign_out(s);
    } else if (call_sign_in(s->call, s->all->logins, "", s->session.login)) {
        set_sign_in(s, (struct slice){0}, 0, on_ended);
    }
}

void console_sign_in_handle(struct sign_ins *all, struct call *call)
{
    struct http_request *http = call->http;
    struct signing *s = call_alloc(call, sizeof *s);
    const char *distrust;
    bool has_cookie;

    if (s == NULL) {
        return;
    }
    s->all = all;
    s->call = call;
    s->credential = "session";
    visitor_init(&s->client, NULL, "console", http_client(http), NULL);
    distrust = proxy_login_identify(&all->proxy, http);
    if (distrust != NULL) {
        s->credential = "proxy";
        end_sign_in(s, HF_E_ACCESS_DENIED, slice_text(distrust));
        return;
    }
    if (strcmp(http->method, "POST") == 0) {
        sign_in(s);
        return;
    }
    has_cookie = console_session_of(&all->sessions, http, &s->session);
    if (strcmp(http->method, "PUT") == 0) {
        extend(s, has_cookie && console_session_has_code(&s->session, http));
    } else if (strcmp(http->method, "DELETE") == 0) {
        sign_out(s, has_cookie && console_session_has_code(&s->session, http));
    } else if (has_cookie) {
        s->checked = describe;
        check_login(s);
    } else {
        describe_person(s);
    }
}
