/* transfer.c: see transfer.h. Each socket of libcurl has a uv_poll_t, and libcurl has one timer.
 *
 * Requests use HTTP/1.1, so a request that hangs or is aborted affects only its own
 * connection. */
#include "broker/gateway/push/transfer.h"

#include "broker/gateway/push/tls_watch.h"
#include "proto/check.h"

#include <curl/curl.h>
#include <stdlib.h>
#include <utlist.h>

#define CONNECT_MS         5000 /* for the name, and again for the connection with TLS */
#define RESPONSE_BYTES_MAX 65536u
#define IDLE_S             3L /* many servers close idle connections after 5 s */
#define HANDLES_KEPT       256u
#define HTTP_IDLE_TIMEOUT                                                              \
    408u /* some servers send it before they close an idle connection */

struct transfers {
    uv_loop_t *loop;
    struct resolver *resolver;
    const struct push_own_ports *own;
    CURLM *multi;
    uv_timer_t timer;
    uv_idle_t soon; /* a timer of 0 ms, which libuv 1.44 could run without end */
    struct watched *sockets;
    struct tls_watch *tls_watches;
    CURL *kept[HANDLES_KEPT]; /* for reuse */
    size_t kept_count;
    unsigned closing; /* handles whose close callback is to come */
};

struct watched {
    uv_poll_t poll;
    struct transfers *set;
    struct watched *prev, *next;
    curl_socket_t fd;
};

struct transfer {
    struct transfers *set;
    struct transfer_plan plan;
    uv_timer_t deadline;
    struct resolver_wait lookup;
    CURL *easy; /* NULL until it is handed to libcurl */
    struct curl_slist *headers;
    struct curl_slist *addresses;
    struct push_answer answer;
    size_t read_bytes;
    size_t text_len;
    struct tls_watch tls;
    bool fresh;     /* it has opened a connection of its own */
    bool explained; /* answer.text says what went wrong */
    char error[CURL_ERROR_SIZE];
};

static bool has_proxy(const struct transfer *t)
{
    return t->plan.line->proxy.handle != NULL;
}

static const struct parsed_url *first_hop(const struct transfer *t)
{
    return has_proxy(t) ? &t->plan.line->proxy : t->plan.url;
}

/* ---- the end of a transfer ---- */

static void free_data(uv_handle_t *handle)
{
    free(handle->data);
}

static void put_handle(struct transfers *set, CURL *easy)
{
    if (set->kept_count < HANDLES_KEPT) {
        curl_easy_reset(easy);
        set->kept[set->kept_count++] = easy;
    } else {
        curl_easy_cleanup(easy);
    }
}

bool transfer_abort(struct transfer *t)
{
    resolver_cancel(&t->lookup);
    tls_watch_end(&t->tls);
    if (t->easy != NULL) {
        (void)curl_multi_remove_handle(t->set->multi, t->easy); /* it is ours */
        put_handle(t->set, t->easy);
    }
    curl_slist_free_all(t->headers);
    curl_slist_free_all(t->addresses);
    uv_close((uv_handle_t *)&t->deadline, free_data);
    return t->answer.left;
}

static void finish(struct transfer *t)
{
    (void)transfer_abort(t); /* `t` is freed later */
    t->plan.done(t->plan.ctx, &t->answer);
}

/* The first explanation stays. A response that has arrived needs none. */
static void explain(struct transfer *t, const char *what, const char *why)
{
    if (!t->explained && t->answer.status == 0) {
        const size_t len =
            (size_t)snprintf(t->answer.text, sizeof t->answer.text, "%.120s%s", what,
                             *what != '\0' ? ": " : "");

        (void)snprintf(t->answer.text + len, sizeof t->answer.text - len, "%.256s",
                       why);
        t->explained = true;
    }
}

static void on_deadline(uv_timer_t *timer)
{
    struct transfer *t = timer->data;
    char why[PARSED_HOST_BYTES + 64];

    if (t->lookup.name != NULL) {
        (void)snprintf(why, sizeof why, "cannot resolve %s: no answer within %d ms",
                       first_hop(t)->host, CONNECT_MS);
        explain(t, "", why);
    }
    t->answer.timed_out = t->answer.left && t->answer.status == 0;
    (void)snprintf(why, sizeof why, "no %s within %lld ms",
                   t->answer.left ? "response" : "connection",
                   (long long)(t->answer.left ? t->plan.timeout_ms : CONNECT_MS));
    explain(t, "timeout", why);
    finish(t);
}

static void end_in(struct transfer *t, int64_t ms)
{
    uv_update_time(t->set->loop);
    CHECK(uv_timer_start(&t->deadline, on_deadline, (uint64_t)ms, 0) == 0);
}

static void fail_soon(struct transfer *t, const char *what, const char *why)
{
    explain(t, what, why);
    end_in(t, 1);
}

/* The request went out on a reused connection that the endpoint may have closed before. */
static bool met_stale_connection(const struct transfer *t)
{
    return t->answer.left && !t->fresh &&
           (t->read_bytes == 0 || t->answer.status == HTTP_IDLE_TIMEOUT);
}

static void forget_try(struct transfer *t)
{
    t->answer = (struct push_answer){0};
    t->read_bytes = 0;
    t->text_len = 0;
    t->explained = false;
    t->error[0] = '\0';
    end_in(t, CONNECT_MS);
}

static void try_new_connection(struct transfer *t)
{
    forget_try(t);
    t->fresh = true;
    if (curl_multi_remove_handle(t->set->multi, t->easy) != CURLM_OK ||
        curl_easy_setopt(t->easy, CURLOPT_FRESH_CONNECT, 1L) != CURLE_OK ||
        curl_multi_add_handle(t->set->multi, t->easy) != CURLM_OK) {
        fail_soon(t, "", "libcurl is out of memory");
    }
}

/* The endpoint had closed the connection before the first byte of the request. */
static bool wrote_nothing(const struct transfer *t, CURLcode result)
{
    long bytes = -1;

    return result == CURLE_SEND_ERROR &&
           curl_easy_getinfo(t->easy, CURLINFO_REQUEST_SIZE, &bytes) == CURLE_OK &&
           bytes == 0;
}

/* libcurl has ended the transfer, with or without a response. */
static void conclude(struct transfer *t, CURLcode result)
{
    const char *why = t->error[0] != '\0' ? t->error : curl_easy_strerror(result);

    if (met_stale_connection(t)) {
        try_new_connection(t);
        return;
    }
    if (t->read_bytes == 0 && (t->tls.alert != NULL || wrote_nothing(t, result))) {
        t->answer.left = false;
    }
    if (t->read_bytes == 0 && t->tls.alert != NULL) {
        explain(
            t, "the endpoint rejected the client certificate (cert= in the allow-list)",
            t->tls.alert);
    } else if (t->read_bytes == 0 && tls_watch_is_on(&t->tls)) {
        explain(t, "connection broken, perhaps because of the client certificate", why);
    } else {
        explain(t, t->answer.left ? "connection broken" : "", why);
    }
    finish(t);
}

/* ---- libcurl on the loop ---- */

static void act(struct transfers *set, curl_socket_t fd, int events)
{
    const CURLMsg *message;
    int count;

    /* If this fails, the deadlines end the transfers. */
    (void)curl_multi_socket_action(set->multi, fd, events, &count);
    while ((message = curl_multi_info_read(set->multi, &count)) != NULL) {
        struct transfer *t;

        CHECK(curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &t) ==
              CURLE_OK);
        conclude(t, message->data.result);
    }
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    const struct watched *w = poll->data;

    act(w->set, w->fd,
        status < 0 ? CURL_CSELECT_IN | CURL_CSELECT_OUT
                   : ((events & UV_READABLE) != 0 ? CURL_CSELECT_IN : 0) |
                         ((events & UV_WRITABLE) != 0 ? CURL_CSELECT_OUT : 0));
}

static void unwatch(struct transfers *set, struct watched *w)
{
    DL_DELETE(set->sockets, w);
    uv_close((uv_handle_t *)&w->poll, free_data);
}

/* An error would end all transfers. Without memory, only this socket's transfer times out. */
static int on_socket(CURL *easy, curl_socket_t fd, int what, void *ctx, void *known)
{
    struct transfers *set = ctx;
    struct watched *w = known;

    (void)easy;
    if (what == CURL_POLL_REMOVE) {
        if (w != NULL) {
            unwatch(set, w);
        }
        return 0;
    }
    if (w == NULL) {
        w = calloc(1, sizeof *w);
        if (w == NULL || uv_poll_init(set->loop, &w->poll, fd) != 0) {
            free(w);
            return 0;
        }
        w->poll.data = w;
        w->set = set;
        w->fd = fd;
        DL_APPEND(set->sockets, w);
        CHECK(curl_multi_assign(set->multi, fd, w) == CURLM_OK);
    }
    CHECK(uv_poll_start(&w->poll,
                        ((what & CURL_POLL_IN) != 0 ? UV_READABLE : 0) |
                            ((what & CURL_POLL_OUT) != 0 ? UV_WRITABLE : 0),
                        on_poll) == 0);
    return 0;
}

static void on_timer(uv_timer_t *timer)
{
    act(timer->data, CURL_SOCKET_TIMEOUT, 0);
}

static void on_soon(uv_idle_t *idle)
{
    CHECK(uv_idle_stop(idle) == 0);
    act(idle->data, CURL_SOCKET_TIMEOUT, 0);
}

/* libuv's clock counts whole milliseconds, so a timer can fire before libcurl's time has come. */
static int on_timeout_change(CURLM *multi, long ms, void *ctx)
{
    struct transfers *set = ctx;

    (void)multi;
    if (ms < 0) {
        CHECK(uv_timer_stop(&set->timer) == 0);
        return 0;
    }
    if (ms == 0) {
        CHECK(uv_idle_start(&set->soon, on_soon) == 0);
    }
    uv_update_time(set->loop);
    CHECK(uv_timer_start(&set->timer, on_timer, (uint64_t)ms + 2, 0) == 0);
    return 0;
}

/* ---- addresses ---- */

/* The operator chose the proxy, and the proxy is responsible for the addresses behind it. */
static enum push_verdict judge(const struct transfer *t, const struct push_address *a)
{
    return has_proxy(t) ? PUSH_ADDRESS_OK
                        : push_address_judge(a, t->plan.line->addresses, t->set->own);
}

static bool admit(struct transfer *t, const struct push_address *a)
{
    enum push_verdict verdict = judge(t, a);
    char why[PUSH_REASON_BYTES];

    if (verdict != PUSH_ADDRESS_OK) {
        push_address_explain(a, verdict, why, sizeof why);
        explain(t, "", why);
    }
    return verdict == PUSH_ADDRESS_OK;
}

/* libcurl's cache of addresses is shared, and may hold those that another line allowed. */
static curl_socket_t on_open_socket(void *ctx, curlsocktype type,
                                    struct curl_sockaddr *to)
{
    struct transfer *t = ctx;
    struct push_address a;

    (void)type;
    if (met_stale_connection(t)) { /* libcurl repeats the request by itself */
        forget_try(t);
    }
    if (t->answer.left || !push_address_from_socket(&to->addr, &a) ||
        judge(t, &a) != PUSH_ADDRESS_OK) {
        return CURL_SOCKET_BAD;
    }
    t->fresh = true;
    return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

static void watch_tls(struct transfer *t)
{
    const struct curl_tlssessioninfo *tls = NULL;

    if (curl_easy_getinfo(t->easy, CURLINFO_TLS_SSL_PTR, &tls) == CURLE_OK &&
        tls->backend == CURLSSLBACKEND_OPENSSL && tls->internals != NULL) {
        tls_watch_begin(&t->tls, &t->set->tls_watches, tls->internals);
    }
}

/* When a reused connection has died, libcurl repeats the request, perhaps on another reused
 * one. That could be stale too, so the repeat is left to try_new_connection. */
static int on_before_request(void *ctx, char *ip, char *own_ip, int port, int own_port)
{
    struct transfer *t = ctx;
    struct push_address a;

    (void)own_ip;
    (void)own_port;
    if (t->answer.left) {
        return CURL_PREREQFUNC_ABORT;
    }
    if (!push_address_parse(ip, (uint16_t)port, &a) || !admit(t, &a)) {
        return CURL_PREREQFUNC_ABORT;
    }
    t->answer.left = true;
    end_in(t, t->plan.timeout_ms);
    if (t->fresh) {
        watch_tls(t);
    }
    if (t->fresh && !tls_watch_is_on(&t->tls)) {
        t->plan.sent(t->plan.ctx);
    }
    return CURL_PREREQFUNC_OK;
}

/* Write "+HOST:PORT:ADDRESS,..." with the addresses that may be used. False: there are none. */
static bool list_addresses(struct transfer *t, const struct parsed_url *to,
                           const struct resolved *found, char *out, size_t size)
{
    size_t len = (size_t)snprintf(out, size, "+%s:%u", to->host, to->port);
    struct push_address a = {0};
    char separator = ':';

    for (size_t i = 0; i < found->count; i++) {
        char text[INET6_ADDRSTRLEN];

        a = (struct push_address){.ip = found->addresses[i].ip, .port = to->port};
        if (judge(t, &a) == PUSH_ADDRESS_OK) {
            push_address_text(&a, text);
            len += (size_t)snprintf(out + len, size - len,
                                    strchr(text, ':') != NULL ? "%c[%s]" : "%c%s",
                                    separator, text);
            separator = ',';
        }
    }
    return separator == ',' || admit(t, &a);
}

/* ---- the response ---- */

/* The status counts once its head is complete, whatever becomes of the body. */
static size_t on_header(char *line, size_t one, size_t len, void *ctx)
{
    struct transfer *t = ctx;
    long status = 0;

    (void)one;
    t->read_bytes += len;
    if (t->read_bytes > RESPONSE_BYTES_MAX) {
        explain(t, "", "the headers of the response exceed 64 KiB");
        return 0;
    }
    if (t->answer.status != 0) { /* a trailer */
        return len;
    }
    if (len > 2 || (line[0] != '\r' && line[0] != '\n')) {
        push_answer_read_header(&t->answer, line, len);
    } else if (curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status) ==
                   CURLE_OK &&
               status >= 200) {
        t->answer.status = (unsigned)status;
        t->answer.text[0] = '\0';
    } else { /* the end of an interim response */
        t->answer.rejects = false;
        t->answer.retry_after[0] = '\0';
    }
    return len;
}

static size_t on_body(char *data, size_t one, size_t len, void *ctx)
{
    struct transfer *t = ctx;
    size_t room = sizeof t->answer.text - 1 - t->text_len;
    size_t taken = len < room ? len : room;

    (void)one;
    memcpy(t->answer.text + t->text_len, data, taken);
    t->text_len += taken;
    t->answer.text[t->text_len] = '\0';
    t->read_bytes += len;
    return t->read_bytes < RESPONSE_BYTES_MAX ? len : 0;
}

/* ---- the request ---- */

#define SET(option, value) (curl_easy_setopt(t->easy, (option), (value)) == CURLE_OK)

static bool append(struct curl_slist **list, const char *text)
{
    struct curl_slist *longer = curl_slist_append(*list, text);

    *list = longer != NULL ? longer : *list;
    return longer != NULL;
}

static bool set_request(struct transfer *t)
{
    const struct push_request *r = t->plan.request;

    for (size_t at = 0; at < r->headers.len;) {
        const char *header = (const char *)r->headers.data + at;

        if (!append(&t->headers, header)) {
            return false;
        }
        at += strlen(header) + 1;
    }
    return append(&t->headers, "Expect:") && SET(CURLOPT_HTTPHEADER, t->headers) &&
           SET(CURLOPT_CURLU, t->plan.url->handle) &&
           SET(CURLOPT_USERAGENT, "Holdfast/" HOLDFAST_VERSION) &&
           SET(CURLOPT_POSTFIELDSIZE, (long)r->body.len) &&
           SET(CURLOPT_POSTFIELDS, r->body.len > 0 ? (const char *)r->body.data : "");
}

static bool set_pem(struct transfer *t, CURLoption option, struct slice pem)
{
    struct curl_blob blob = {(void *)pem.data, pem.len, CURL_BLOB_NOCOPY};

    return pem.len == 0 || SET(option, &blob);
}

/* Without a CA directory, libcurl keeps the parsed bundle; parsing it blocks the loop for tens of
 * milliseconds. */
static bool set_tls(struct transfer *t)
{
    const struct allow_line *line = t->plan.line;
    const char *bundle = getenv("SSL_CERT_FILE");

    return SET(CURLOPT_CAPATH, NULL) &&
           (bundle == NULL || *bundle == '\0' ||
            (SET(CURLOPT_CAINFO, bundle) && SET(CURLOPT_PROXY_CAINFO, bundle))) &&
           set_pem(t, CURLOPT_CAINFO_BLOB, line->ca) &&
           set_pem(t, CURLOPT_SSLCERT_BLOB, line->cert) &&
           set_pem(t, CURLOPT_SSLKEY_BLOB, line->key) && SET(CURLOPT_KEYPASSWD, "");
}

/* The empty strings override http_proxy and no_proxy of the environment. Cookies, netrc,
 * redirects and decompression are off by default. */
static bool set_connection(struct transfer *t)
{
    const struct allow_line *line = t->plan.line;
    /* libcurl rounds the age of a connection down to whole seconds. */
    const long idle_s = t->plan.keep_alive_s > 0 && t->plan.keep_alive_s <= IDLE_S
                            ? t->plan.keep_alive_s - 1
                            : IDLE_S;

    return SET(CURLOPT_PROTOCOLS_STR, "http,https") &&
           SET(CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
           SET(CURLOPT_PROXY, line->proxy_text) && SET(CURLOPT_NOPROXY, "") &&
           (!has_proxy(t) || SET(CURLOPT_PROXYPORT, (long)line->proxy.port)) &&
           SET(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L) &&
           SET(CURLOPT_RESOLVE, t->addresses) && SET(CURLOPT_NOSIGNAL, 1L) &&
           SET(CURLOPT_MAXAGE_CONN, idle_s) && SET(CURLOPT_TCP_KEEPALIVE, 1L);
}

static bool set_callbacks(struct transfer *t)
{
    return SET(CURLOPT_PRIVATE, t) && SET(CURLOPT_ERRORBUFFER, t->error) &&
           SET(CURLOPT_OPENSOCKETFUNCTION, on_open_socket) &&
           SET(CURLOPT_OPENSOCKETDATA, t) &&
           SET(CURLOPT_PREREQFUNCTION, on_before_request) &&
           SET(CURLOPT_PREREQDATA, t) && SET(CURLOPT_HEADERFUNCTION, on_header) &&
           SET(CURLOPT_HEADERDATA, t) && SET(CURLOPT_WRITEFUNCTION, on_body) &&
           SET(CURLOPT_WRITEDATA, t);
}

static void on_resolved(void *ctx, const struct resolved *found)
{
    struct transfer *t = ctx;
    struct transfers *set = t->set;
    const struct parsed_url *to = first_hop(t);
    char addresses[PARSED_HOST_BYTES + 8 +
                   RESOLVER_ADDRESSES_MAX * (INET6_ADDRSTRLEN + 3)];
    struct push_address literal;

    if (found->error != NULL) {
        (void)snprintf(addresses, sizeof addresses, "cannot resolve %s", to->host);
        fail_soon(t, addresses, found->error);
        return;
    }
    if (!list_addresses(t, to, found, addresses, sizeof addresses)) {
        end_in(t, 1);
        return;
    }
    end_in(t, CONNECT_MS);
    t->easy = set->kept_count > 0 ? set->kept[--set->kept_count] : curl_easy_init();
    if (t->easy == NULL ||
        (!push_address_parse(to->host, 0, &literal) &&
         !append(&t->addresses, addresses)) ||
        !set_request(t) || !set_tls(t) || !set_connection(t) || !set_callbacks(t) ||
        curl_multi_add_handle(set->multi, t->easy) != CURLM_OK) {
        fail_soon(t, "", "libcurl is out of memory, or lacks a feature");
    }
}

struct transfer *transfer_begin(struct transfers *set, const struct transfer_plan *plan)
{
    struct transfer *t = calloc(1, sizeof *t);
    struct resolved found;

    if (t == NULL) {
        return NULL;
    }
    t->set = set;
    t->plan = *plan;
    CHECK(uv_timer_init(set->loop, &t->deadline) == 0);
    t->deadline.data = t;
    end_in(t, CONNECT_MS);
    t->lookup = (struct resolver_wait){.done = on_resolved, .ctx = t};
    if (resolver_find(set->resolver, first_hop(t)->host, &t->lookup, &found)) {
        on_resolved(t, &found);
    }
    return t;
}

/* ---- start and end ---- */

struct transfers *transfers_open(struct resolver *resolver,
                                 const struct push_own_ports *own,
                                 size_t connections_max)
{
    struct transfers *set = calloc(1, sizeof *set);
    CURLM *multi;

    if (set == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        free(set);
        return NULL;
    }
    *set = (struct transfers){.loop = resolver->loop, .resolver = resolver, .own = own};
    CHECK(uv_timer_init(set->loop, &set->timer) == 0);
    CHECK(uv_idle_init(set->loop, &set->soon) == 0);
    set->timer.data = set;
    set->soon.data = set;
    multi = set->multi = curl_multi_init();
    if (multi == NULL ||
        curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, on_socket) != CURLM_OK ||
        curl_multi_setopt(multi, CURLMOPT_SOCKETDATA, set) != CURLM_OK ||
        curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, on_timeout_change) !=
            CURLM_OK ||
        curl_multi_setopt(multi, CURLMOPT_TIMERDATA, set) != CURLM_OK ||
        curl_multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)connections_max) !=
            CURLM_OK ||
        curl_multi_setopt(multi, CURLMOPT_MAX_TOTAL_CONNECTIONS,
                          (long)connections_max) != CURLM_OK) {
        transfers_close(set);
        return NULL;
    }
    return set;
}

static void on_closed(uv_handle_t *handle)
{
    struct transfers *set = handle->data;

    if (--set->closing == 0) {
        free(set);
    }
}

void transfers_close(struct transfers *set)
{
    if (set == NULL) {
        return;
    }
    while (set->kept_count > 0) {
        curl_easy_cleanup(set->kept[--set->kept_count]);
    }
    /* Later versions of libcurl still watch the sockets that they are shutting down. */
    (void)curl_multi_setopt(set->multi, CURLMOPT_SOCKETFUNCTION, NULL);
    while (set->sockets != NULL) {
        unwatch(set, set->sockets);
    }
    (void)curl_multi_cleanup(set->multi); /* nothing is left to fail */
    curl_global_cleanup();
    set->closing = 2;
    uv_close((uv_handle_t *)&set->timer, on_closed);
    uv_close((uv_handle_t *)&set->soon, on_closed);
}
