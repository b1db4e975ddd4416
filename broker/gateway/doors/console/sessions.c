/* sessions.c: see sessions.h. */
#include "broker/gateway/doors/console/sessions.h"

#include "proto/clock.h"
#include "proto/secret.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <utlist.h>

#define LOCAL_SESSIONS_MAX 4096u

struct local_session {
    struct session session;
    int64_t used_ms;
    struct local_session *prev, *next;
};

/* ---- local sessions ---- */

static void end_local(struct sessions *s, struct local_session *one)
{
    DL_DELETE(s->local, one);
    secret_wipe(one, sizeof *one);
    free(one);
}

void console_sessions_done(struct sessions *s)
{
    while (s->local != NULL) {
        end_local(s, s->local);
    }
}

static struct local_session *find_local(struct sessions *s, struct slice cookie)
{
    int64_t now_ms = clock_mono_ms();

    while (s->local != NULL && now_ms - s->local->used_ms > LIMIT_SIGN_IN_MS) {
        end_local(s, s->local);
    }
    for (struct local_session *one = s->local; one != NULL; one = one->next) {
        if (cookie.len == SIGN_IN_RANDOM_DIGITS &&
            secret_equal(cookie.data, (const uint8_t *)one->session.cookie,
                         cookie.len)) {
            one->used_ms = now_ms;
            DL_DELETE(s->local, one);
            DL_APPEND(s->local, one);
            return one;
        }
    }
    return NULL;
}

bool console_session_keep(struct sessions *s, const struct session *session)
{
    struct local_session *added = malloc(sizeof *added);
    struct local_session *oldest_own = NULL;
    unsigned own = 0;
    unsigned all = 0;

    if (added == NULL) {
        return false;
    }
    for (struct local_session *one = s->local; one != NULL; one = one->next) {
        all++;
        if (strcmp(one->session.user, session->user) == 0 && own++ == 0) {
            oldest_own = one;
        }
    }
    if (own >= LIMIT_SIGN_INS_PER_USER || all >= LOCAL_SESSIONS_MAX) {
        end_local(s, oldest_own != NULL ? oldest_own : s->local);
    }
    *added = (struct local_session){.session = *session, .used_ms = clock_mono_ms()};
    DL_APPEND(s->local, added);
    return true;
}

void console_session_forget(struct sessions *s, const struct session *session)
{
    struct local_session *one = find_local(s, slice_text(session->cookie));

    if (one != NULL) {
        end_local(s, one);
    }
}

/* ---- cookies ---- */

/* Turn a browser's cookie into that of the session, in place. */
static void bind_to_person(const struct sessions *s, const char *person, char *cookie)
{
    const bool is_stored = sign_in_secret_user(slice_text(cookie)).data != NULL;
    uint8_t key[SECRET_HASH_BYTES];
    uint8_t hash[SECRET_HASH_BYTES];
    char digits[HEX_BYTES(SIGN_IN_RANDOM_DIGITS / 2)];

    if (person == NULL || (!is_stored && strlen(cookie) != SIGN_IN_RANDOM_DIGITS)) {
        return;
    }
    secret_hmac(slice_text(s->proxy_secret), slice_text(person), key);
    secret_hmac(slice_of(key, sizeof key), slice_text(cookie), hash);
    (void)encoding_to_hex(slice_of(hash, SIGN_IN_RANDOM_DIGITS / 2), digits);
    memcpy(cookie + (is_stored ? strlen(SIGN_IN_PREFIX) : 0), digits,
           SIGN_IN_RANDOM_DIGITS);
}

bool console_session_draw(const struct sessions *s, const struct http_request *http,
                          struct session *session, bool local)
{
    uint8_t random[SIGN_IN_RANDOM_DIGITS / 2];
    char digits[HEX_BYTES(sizeof random)];

    if (!secret_random(random, sizeof random)) {
        return false;
    }
    (void)encoding_to_hex(slice_of(random, sizeof random), digits);
    session->local = local;
    if (local) {
        memcpy(session->cookie, digits, sizeof digits);
    } else {
        char secret[SIGN_IN_SECRET_BYTES] = "";

        (void)snprintf(secret, sizeof secret, SIGN_IN_PREFIX "%s.%s", digits,
                       session->user);
        memcpy(session->cookie, secret, sizeof secret);
    }
    memcpy(session->browser_cookie, session->cookie, sizeof session->cookie);
    bind_to_person(s, http->person, session->cookie);
    return true;
}

static bool read_cookie(struct sessions *s, struct slice cookie, struct session *out)
{
    struct slice user = sign_in_secret_user(cookie);
    const struct local_session *one = user.data == NULL ? find_local(s, cookie) : NULL;

    if (one != NULL) {
        *out = one->session;
    } else if (user.data != NULL) {
        *out = (struct session){0};
        memcpy(out->cookie, cookie.data, cookie.len);
        memcpy(out->login, cookie.data, cookie.len);
        memcpy(out->user, user.data, user.len);
    }
    return one != NULL || user.data != NULL;
}

const char *console_session_cookie_name(struct http_request *http)
{
    uint8_t hash[SECRET_HASH_BYTES];

    secret_hash(slice_text(http_base(http)), hash);
    return arena_print(&http->arena, SESSION_COOKIE "%02x%02x%02x%02x", hash[0],
                       hash[1], hash[2], hash[3]);
}

struct search {
    struct sessions *sessions;
    const struct http_request *http;
    const char *own_name;
    struct session *out;
    bool found;
};

/* A session is valid at every URL of the cluster. So a cookie from another URL counts too, if the
 * request has the code of that session. */
static bool is_wanted(const struct search *search, struct slice name,
                      struct slice value)
{
    char cookie[SIGN_IN_SECRET_BYTES] = "";
    struct session session;
    bool wanted;

    if (value.len >= sizeof cookie) {
        return false;
    }
    memcpy(cookie, value.data, value.len);
    bind_to_person(search->sessions, search->http->person, cookie);
    wanted = read_cookie(search->sessions, slice_text(cookie), &session) &&
             (slice_equal(name, slice_text(search->own_name)) ||
              console_session_has_code(&session, search->http));
    if (wanted) {
        *search->out = session;
    }
    secret_wipe(&session, sizeof session);
    return wanted;
}

static void search_header(void *ctx, const char *name, const char *at)
{
    struct search *search = ctx;

    if (strcasecmp(name, "Cookie") != 0) {
        return;
    }
    for (; !search->found && *at != '\0'; at += strcspn(at, ";")) {
        at += strspn(at, "; \t");
        const size_t len = strcspn(at, "=;");

        if (strncmp(at, SESSION_COOKIE, strlen(SESSION_COOKIE)) == 0 &&
            at[len] == '=') {
            const char *value = at + len + 1;

            search->found = is_wanted(search, slice_of(at, len),
                                      slice_of(value, strcspn(value, "; \t")));
        }
    }
}

bool console_session_of(struct sessions *s, struct http_request *http,
                        struct session *out)
{
    struct search search = {.sessions = s, .http = http, .out = out};

    if (http_header(http, "Cookie") != NULL) {
        search.own_name = console_session_cookie_name(http);
        http_headers(http, search_header, &search);
    }
    return search.found;
}

void console_session_code(const struct session *session, char out[SESSION_CODE_BYTES])
{
    uint8_t hash[SECRET_HASH_BYTES];

    secret_hmac(slice_text(session->cookie), slice_text("CSRF"), hash);
    (void)encoding_to_hex(slice_of(hash, SESSION_CODE_BYTES / 2), out);
}

bool console_session_has_code(const struct session *session,
                              const struct http_request *http)
{
    const char *given = http_header(http, SESSION_CODE_HEADER);
    char code[SESSION_CODE_BYTES];

    console_session_code(session, code);
    return given != NULL && strlen(given) == sizeof code - 1 &&
           secret_equal((const uint8_t *)given, (const uint8_t *)code, sizeof code - 1);
}
