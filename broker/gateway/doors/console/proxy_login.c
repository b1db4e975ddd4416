/* proxy_login.c: see proxy_login.h. */
#include "broker/gateway/doors/console/proxy_login.h"

#include "proto/secret.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define SECRET_HEADER "X-Holdfast-Proxy-Secret"
#define PERSON_MAX    200U

struct search {
    const char *name;
    const char *value;
    unsigned count;
};

static void on_header(void *ctx, const char *name, const char *value)
{
    struct search *s = ctx;

    if (strcasecmp(name, s->name) == 0) {
        s->value = value;
        s->count++;
    }
}

static bool texts_equal_in_constant_time(const char *given, const char *expected)
{
    uint8_t a[SECRET_HASH_BYTES];
    uint8_t b[SECRET_HASH_BYTES];

    if (given == NULL) {
        return false;
    }
    secret_hash(slice_text(given), a);
    secret_hash(slice_text(expected), b);
    return secret_equal(a, b, sizeof a);
}

const char *proxy_login_identify(const struct proxy_login_config *config,
                                 struct http_request *http)
{
    struct search person = {.name = config->header};

    if (config->header != NULL) {
        http_headers(http, on_header, &person);
    }
    if (person.count == 0 || (person.count == 1 && person.value[0] == '\0')) {
        return NULL;
    }
    if (!http_is_from_proxy(http)) {
        return "the request names a person, but does not come from one of the "
               "gateway's "
               "trusted-proxies";
    }
    if (!texts_equal_in_constant_time(http_header(http, SECRET_HEADER),
                                      config->secret)) {
        return "the request names a person, but its header " SECRET_HEADER
               " is missing or wrong";
    }
    /* A proxy that appends to the header would pass on what its client has written there. */
    if (person.count > 1 || strchr(person.value, ',') != NULL) {
        return "the request names several persons: the proxy must replace the header, "
               "and a name cannot contain a comma";
    }
    if (strlen(person.value) > PERSON_MAX) {
        return "the name of the person is longer than 200 bytes";
    }
    http->person = person.value;
    return NULL;
}

/* False: it has no capital letter. */
static bool to_lower_case(char *name)
{
    bool changed = false;

    for (; *name != '\0'; name++) {
        if (*name >= 'A' && *name <= 'Z') {
            *name = (char)(*name - 'A' + 'a');
            changed = true;
        }
    }
    return changed;
}

bool proxy_login_derive(const struct proxy_login_config *config, const char *person,
                        enum proxy_choice choice, struct proxy_login *out)
{
    uint8_t hash[SECRET_HASH_BYTES];

    if (choice == PROXY_DEFAULT_USER && config->default_user != NULL) {
        (void)snprintf(out->user, sizeof out->user, "%s", config->default_user);
    } else if (choice == PROXY_DEFAULT_USER ||
               !proxy_key_own_user(slice_text(person), out->user) ||
               (choice == PROXY_LOWER_CASE_USER && !to_lower_case(out->user))) {
        return false;
    }
    proxy_key_derive(config->key_secret, out->user, out->token);
    secret_hmac(slice_text(out->token), slice_text(person), hash);
    (void)encoding_to_hex(slice_of(hash, SESSION_CODE_BYTES / 2), out->code);
    return true;
}

const char *proxy_login_token(const struct proxy_login_config *config,
                              struct http_request *http)
{
    const char *code = http_header(http, SESSION_CODE_HEADER);
    const char *token = NULL;
    struct proxy_login login;

    for (enum proxy_choice choice = PROXY_OWN_USER;
         http->person != NULL && token == NULL && choice < PROXY_CHOICES; choice++) {
        if (proxy_login_derive(config, http->person, choice, &login) &&
            texts_equal_in_constant_time(code, login.code)) {
            token = arena_print(&http->arena, "%s", login.token);
            http->shares_user = config->default_user != NULL &&
                                strcmp(login.user, config->default_user) == 0;
        }
    }
    secret_wipe(&login, sizeof login);
    return token;
}
