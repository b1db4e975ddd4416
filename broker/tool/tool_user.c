/* tool_user.c: user create, password, disable, enable, delete, list, show, grant, revoke,
 * token, revoke-token. */
#include "broker/tool/tool_ask.h" /* first: its statuses replace those of holdfast.h */

#include "broker/base/proxy_key.h"
#include "broker/base/text_input.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_lockout.h"
#include "broker/tool/tool_login.h"
#include "proto/access_key.h"
#include "proto/client/token.h"
#include "proto/limits.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#define PAGE     1000
#define PROBE_MS 2000

static const struct {
    const char *name;
    unsigned right;
} rights[] = {{"view", HF_RIGHT_VIEW},
              {"send", HF_RIGHT_SEND},
              {"receive", HF_RIGHT_RECEIVE},
              {"schedule", HF_RIGHT_SCHEDULE},
              {"manage", HF_RIGHT_MANAGE},
              {"backup", HF_RIGHT_BACKUP},
              {"cluster", HF_RIGHT_CLUSTER}};

#define RIGHTS (sizeof rights / sizeof rights[0])

static int done(const struct tool *t, const char *what)
{
    if (t->json) {
        tool_print(json_pack("{s:s, s:s}", "user", t->words[0], "done", what));
    } else {
        printf("%s %s\n", t->words[0], what);
    }
    return TOOL_DONE;
}

/* Call it after a request has succeeded. The library ignores credentials that no node asks for,
 * so if there are any, it takes a connection without them to find out. */
static bool lacks_authentication(const struct tool *t)
{
    struct tool anonymous = {.cluster = t->cluster, .timeout_ms = PROBE_MS,
                             .given = t->given, .given_count = t->given_count};
    struct hf_client *client;
    struct hf_options options;
    struct hf_users *users;
    struct hf_error ignored;
    bool lacks;

    if (t->user == NULL && t->token[0] == '\0') {
        return true;
    }
    hf_options_init(&options);
    if (tool_open_client(&anonymous, &options, &client, &ignored) != HF_OK) {
        return false;
    }
    lacks = hf_user_list(client, "", 1, &users, &ignored) == HF_OK;
    if (lacks) {
        hf_users_free(users);
    }
    hf_client_close(client);
    return lacks;
}

static void warn_if_not_enforced(const struct tool *t)
{
    if (lacks_authentication(t)) {
        fputs("warning: this cluster has no authentication, so logins and permissions are "
              "not enforced: set auth on all nodes\n", stderr);
    }
}

/* The user of this name: *found says whether it is there. */
static int look_up(struct tool *t, struct hf_client *client, const char *name,
                   bool *found, bool *password, bool *disabled)
{
    struct tool_cursor after = {0};
    struct hf_users *users;
    struct hf_error error;
    bool more = true;

    *found = false;
    while (more && !*found) {
        if (hf_user_list(client, after.text, PAGE, &users, &error) != HF_OK) {
            return tool_refused(t, name, &error);
        }
        for (size_t i = 0; i < users->count && !*found; i++) {
            const struct hf_user *u = &users->items[i];

            *found = u->name.len == strlen(name) &&
                     memcmp(u->name.data, name, u->name.len) == 0;
            *password = u->password != 0;
            *disabled = u->disabled != 0;
        }
        more = users->more && users->count > 0 &&
               tool_turn_page(&after, client_slice(users->items[users->count - 1].name));
        hf_users_free(users);
    }
    return TOOL_DONE;
}

static int no_such_user(const struct tool *t)
{
    struct hf_error error = {.status = HF_E_NOT_FOUND};

    snprintf(error.sentence, sizeof error.sentence, "there is no such user");
    return tool_refused(t, t->words[0], &error);
}

static int new_password(struct tool *t, char text[TOOL_SECRET])
{
    const char *path = tool_flag(t, "new-password-file");
    const char *doubt;
    int rc = path != NULL ? tool_read_secret(t, "new-password-file", path, text)
                          : tool_ask_secret(t, "new password", text);

    if (rc != TOOL_DONE) {
        return rc;
    }
    doubt = text_secret_doubt(text);
    return doubt == NULL ? TOOL_DONE
                         : tool_usage(t, "the new password: %s, which would become "
                                         "part of the password: remove it", doubt);
}

int tool_user_create(struct tool *t)
{
    bool without = tool_flag(t, "no-password") != NULL;
    char password[TOOL_SECRET] = "";
    struct hf_client *client;
    struct hf_error error;
    bool found;
    bool has;
    bool disabled;
    int rc = without ? TOOL_DONE : new_password(t, password);

    if (rc != TOOL_DONE) {
        return rc;
    }
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    rc = look_up(t, client, t->words[0], &found, &has, &disabled);
    if (rc != TOOL_DONE) {
        return rc;
    }
    if (found) {
        return tool_usage(t, "user %s already exists: use 'user password' or 'user "
                             "grant' to change it",
                          t->words[0]);
    }
    if (hf_user_set(client, t->words[0], without ? NULL : password, 0, NULL, &error) !=
        HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    warn_if_not_enforced(t);
    return done(t, without ? "created, without a password: create a token with "
                             "'holdfast user token'"
                           : "created; add permissions with 'holdfast user grant'");
}

/* Everybody may change the own password without being allowed to see who else there
 * is. */
int tool_user_password(struct tool *t)
{
    bool self = t->user != NULL && strcmp(t->user, t->words[0]) == 0;
    char password[TOOL_SECRET] = "";
    struct hf_client *client;
    struct hf_error error;
    bool found = true;
    bool has;
    bool disabled = false;
    int rc = new_password(t, password);

    if (rc != TOOL_DONE) {
        return rc;
    }
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (!self) {
        rc = look_up(t, client, t->words[0], &found, &has, &disabled);
    }
    if (rc != TOOL_DONE) {
        return rc;
    }
    if (!found) {
        return no_such_user(t);
    }
    if (hf_user_set(client, t->words[0], password, disabled, NULL, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return done(t, "has a new password; connections that used the old one are closed");
}

static int set_disabled(struct tool *t, bool disable)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    bool found;
    bool has;
    bool disabled;
    int rc;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    rc = look_up(t, client, t->words[0], &found, &has, &disabled);
    if (rc != TOOL_DONE) {
        return rc;
    }
    if (!found) {
        return no_such_user(t);
    }
    if (disable) {
        rc = tool_lockout_disable(t, "disabled, and its connections are closed");
    } else if (hf_user_set(client, t->words[0], NULL, 0, NULL, &error) == HF_OK) {
        rc = done(t, "enabled");
    } else {
        rc = tool_refused(t, t->words[0], &error);
    }
    if (rc == TOOL_DONE) {
        warn_if_not_enforced(t);
    }
    return rc;
}

int tool_user_disable(struct tool *t)
{
    return set_disabled(t, true);
}

int tool_user_enable(struct tool *t)
{
    return set_disabled(t, false);
}

int tool_user_limit(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    int64_t connections = 0;
    bool given;

    if (client == NULL || !tool_flag_number(t, "connections", 0, LIMIT_USER_CONNECTIONS,
                                            &given, &connections)) {
        return TOOL_USAGE;
    }
    if (!given) {
        return tool_usage(t, "--connections N is required");
    }
    if (hf_user_limit(client, t->words[0], (unsigned)connections, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return done(t, connections > 0 ? "limited" : "has no limit of its own");
}

int tool_user_delete(struct tool *t)
{
    return tool_lockout_delete(t, "deleted, with its tokens and permissions");
}

int tool_user_list(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct tool_cursor after = {0};
    struct hf_users *users;
    struct hf_error error;
    bool more;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    do {
        if (hf_user_list(client, after.text, PAGE, &users, &error) != HF_OK) {
            return tool_refused(t, NULL, &error);
        }
        for (size_t i = 0; i < users->count; i++) {
            const struct hf_user *u = &users->items[i];
            unsigned limit = hf_user_limit_of(users, i);
            int64_t expires_ms = hf_user_token_expiry_of(users, i);
            char expires[FORMAT_TIME];

            if (t->json) {
                tool_print(json_pack("{s:s%, s:b, s:b, s:I, s:o*, s:o*}", "user", u->name.data,
                                     u->name.len, "password", u->password, "disabled",
                                     u->disabled, "created_at",
                                     (json_int_t)u->created_ms, "limit",
                                     limit > 0 ? json_integer(limit) : NULL,
                                     "token_expires_at",
                                     expires_ms != 0 ? json_integer(expires_ms) : NULL));
            } else {
                printf("%.*s%s%s", (int)u->name.len, (const char *)u->name.data,
                       u->password ? "" : "  (no password)",
                       u->disabled ? "  (disabled)" : "");
                if (limit > 0) {
                    printf("  (connections: at most %u)", limit);
                }
                if (expires_ms != 0) {
                    format_time(expires_ms, expires);
                    printf("  (a token expires %s)", expires);
                }
                putchar('\n');
            }
        }
        more = users->more && users->count > 0 &&
               tool_turn_page(&after, client_slice(users->items[users->count - 1].name));
        hf_users_free(users);
    } while (more);
    return TOOL_DONE;
}

/* "send receive" */
static void rights_text(unsigned sum, char out[64])
{
    out[0] = '\0';
    for (size_t i = 0; i < RIGHTS; i++) {
        if ((sum & rights[i].right) != 0) {
            snprintf(out + strlen(out), 64 - strlen(out), "%s%s",
                     out[0] != '\0' ? " " : "", rights[i].name);
        }
    }
}

static int show_grants(struct tool *t, struct hf_client *client, json_t *list)
{
    struct tool_cursor after = {0};
    struct hf_grants *grants;
    struct hf_error error;
    char text[64];
    bool more;

    do {
        if (hf_grant_list(client, t->words[0], after.text, PAGE, &grants, &error) != HF_OK) {
            return tool_refused(t, t->words[0], &error);
        }
        for (size_t i = 0; i < grants->count; i++) {
            const struct hf_grant *g = &grants->items[i];

            rights_text(g->rights, text);
            if (t->json) {
                json_array_append_new(list,
                                      json_pack("{s:s%, s:s}", "scope", g->scope.data,
                                                g->scope.len, "rights", text));
            } else {
                format_print(stdout, "  may %s on %.*s\n", text, (int)g->scope.len,
                       (const char *)g->scope.data);
            }
        }
        more = grants->more && grants->count > 0 &&
               tool_turn_page(&after, client_slice(grants->items[grants->count - 1].scope));
        hf_grants_free(grants);
    } while (more);
    return TOOL_DONE;
}

static int show_tokens(struct tool *t, struct hf_client *client, json_t *list)
{
    struct hf_tokens *tokens;
    struct hf_error error;
    char created[FORMAT_TIME];
    char expires[FORMAT_TIME];

    if (hf_token_list(client, t->words[0], NULL, PAGE, &tokens, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    for (size_t i = 0; i < tokens->count; i++) {
        const struct hf_token *k = &tokens->items[i];

        if (t->json) {
            json_array_append_new(
                list, json_pack("{s:s%, s:I, s:I}", "name", k->name.data, k->name.len,
                                "created_at", (json_int_t)k->created_ms, "expires_at",
                                (json_int_t)k->expires_ms));
        } else {
            format_time(k->created_ms, created);
            format_time(k->expires_ms, expires);
            format_print(stdout, "  token %.*s, made %s, %s%s\n", (int)k->name.len,
                   (const char *)k->name.data, created,
                   k->expires_ms != 0 ? "good until " : "does not expire",
                   k->expires_ms != 0 ? expires : "");
        }
    }
    hf_tokens_free(tokens);
    return TOOL_DONE;
}

int tool_user_show(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    json_t *grants = json_array();
    json_t *tokens = json_array();
    int rc;

    if (client == NULL) {
        rc = TOOL_USAGE;
    } else {
        rc = show_grants(t, client, grants);
    }
    if (rc == TOOL_DONE) {
        rc = show_tokens(t, client, tokens);
    }
    if (rc == TOOL_DONE && t->json) {
        tool_print(json_pack("{s:s, s:O, s:O}", "user", t->words[0], "grants", grants,
                             "tokens", tokens));
    }
    json_decref(grants);
    json_decref(tokens);
    return rc;
}

static unsigned right_of(const char *word)
{
    for (size_t i = 0; i < RIGHTS; i++) {
        if (strcmp(rights[i].name, word) == 0) {
            return rights[i].right;
        }
    }
    return 0;
}

static int set_grant(struct tool *t, unsigned sum, const char *what)
{
    const int rc = tool_lockout_grant(t, sum, what);

    if (rc == TOOL_DONE) {
        warn_if_not_enforced(t);
    }
    return rc;
}

int tool_user_grant(struct tool *t)
{
    char text[128];
    char names[64];
    unsigned sum = 0;

    for (unsigned i = 2; i < t->word_count; i++) {
        unsigned right = right_of(t->words[i]);

        if (strcmp(t->words[i], "all") == 0) {
            right = HF_RIGHT_SEND | HF_RIGHT_RECEIVE | HF_RIGHT_MANAGE |
                    (strcmp(t->words[1], "*") == 0 ? HF_RIGHT_CLUSTER : 0);
        }
        if (right == 0) {
            return tool_usage(t, "'%s' is not view, send, receive, schedule, manage, backup, cluster or all",
                              t->words[i]);
        }
        sum |= right;
    }
    rights_text(sum, names);
    snprintf(text, sizeof text, "may %s on %.50s", names, t->words[1]);
    return set_grant(t, sum, text);
}

int tool_user_revoke(struct tool *t)
{
    return set_grant(t, 0, "no longer has a grant for this scope");
}

/* When a token expires, by --expires or --expires-in; 0 = never. */
static int expiry_of(struct tool *t, int64_t *expires_ms)
{
    bool has_time;
    bool has_duration;
    int64_t duration_ms = 0;
    struct timespec now;

    *expires_ms = 0;
    if (!tool_flag_time(t, "expires", &has_time, expires_ms) ||
        !tool_flag_duration(t, "expires-in", &has_duration, &duration_ms)) {
        return TOOL_USAGE;
    }
    if (has_time && has_duration) {
        return tool_usage(t, "--expires and --expires-in cannot be used together");
    }
    if (has_duration) {
        (void)clock_gettime(CLOCK_REALTIME, &now);
        *expires_ms =
            (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000 + duration_ms;
    }
    return TOOL_DONE;
}

int tool_token_create(struct tool *t)
{
    const char *path = tool_flag(t, "new-token-file");
    struct hf_client *client;
    struct hf_error error;
    char token[TOOL_SECRET];
    int64_t expires_ms;
    int rc = expiry_of(t, &expires_ms);

    if (rc == TOOL_DONE && path != NULL) {
        rc = tool_read_secret(t, "new-token-file", path, token);
        if (rc == TOOL_DONE && (strlen(token) < 32 || strlen(token) > LIMIT_TOKEN)) {
            return tool_usage(t, "--new-token-file %s: a token needs 32 to 128 characters: "
                                 "use 'openssl rand -hex 32'", path);
        }
    }
    if (rc != TOOL_DONE) {
        return rc;
    }
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    rc = path != NULL ? client_token_store(client, t->words[0], t->words[1], expires_ms, token, &error)
                      : hf_token_create(client, t->words[0], t->words[1], expires_ms, token, &error);
    if (rc != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    warn_if_not_enforced(t);
    if (t->json) {
        tool_print(json_pack("{s:s, s:s, s:s*, s:I}", "user", t->words[0], "name",
                             t->words[1], "token", path != NULL ? NULL : token, "expires_at",
                             (json_int_t)expires_ms));
    } else if (path == NULL) {
        printf("%s\n", token); /* alone, so that it can go into a file */
    }
    return TOOL_DONE;
}

static int read_key_flags(struct tool *t, char key_secret[TOOL_SECRET], int64_t *expires_ms)
{
    const char *path = tool_flag(t, "key-secret-file");
    int rc = expiry_of(t, expires_ms);

    if (path == NULL) {
        return tool_usage(t, "--key-secret-file is required: use the same file as "
                             "the gateways");
    }
    return rc == TOOL_DONE ? tool_read_secret(t, "key-secret-file", path, key_secret) : rc;
}

int tool_user_proxy_login(struct tool *t)
{
    struct hf_client *client;
    struct hf_error error;
    char key_secret[TOOL_SECRET];
    char token[PROXY_KEY_BYTES];
    int64_t expires_ms;
    int rc = read_key_flags(t, key_secret, &expires_ms);

    if (rc != TOOL_DONE) {
        return rc;
    }
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    proxy_key_derive(key_secret, t->words[0], token);
    if (client_token_store(client, t->words[0], PROXY_KEY_NAME, expires_ms, token, &error) !=
        HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    warn_if_not_enforced(t);
    return done(t, "can sign in through a proxy");
}

int tool_key_create(struct tool *t)
{
    struct hf_client *client;
    struct hf_error error;
    char key_secret[TOOL_SECRET];
    struct access_key key;
    int64_t expires_ms;
    int rc = read_key_flags(t, key_secret, &expires_ms);

    if (rc != TOOL_DONE) {
        return rc;
    }
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (!access_key_create(key_secret, slice_text(t->words[0]), slice_text(t->words[1]),
                           &key)) {
        return tool_failed(t, "cannot get random bytes from the system", "try again");
    }
    if (client_token_store(client, t->words[0], t->words[1], expires_ms, key.secret,
                           &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    warn_if_not_enforced(t);
    if (t->json) {
        tool_print(json_pack("{s:s, s:s, s:s, s:s, s:I}", "user", t->words[0], "name",
                             t->words[1], "id", key.id, "secret", key.secret,
                             "expires_at", (json_int_t)expires_ms));
    } else {
        printf("export AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s\n", key.id,
               key.secret);
    }
    return TOOL_DONE;
}

int tool_token_revoke(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    struct hf_error error;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    if (hf_token_revoke(client, t->words[0], t->words[1], &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return done(t, "lost the token; connections that used it are closed");
}
