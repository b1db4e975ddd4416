/* route.c: see route.h. */
#include "broker/gateway/push/route.h"

#include "broker/gateway/push/mns_key.h"
#include "broker/gateway/push/mns_request.h"
#include "proto/push_secret.h"

#include <stdlib.h>

_Static_assert(PUSH_SECRET_BYTES == SECRET_HASH_BYTES, "a secret is a key of sign.h");

const char *push_route_mns_problem(const struct push_permit *permit,
                                   const struct allow_line *line)
{
    if (push_mns_clashes(line->headers)) {
        return "the headers= file of its --push-allow line has Authorization or "
               "another "
               "header of MNS; use a line without that file";
    }
    return mns_key_prepare(permit->mns_key)
               ? NULL
               : "it has no key to sign MNS notifications; start it with "
                 "--mns-signing-cert FILE and --mns-signing-key FILE";
}

/* Set r->line, or write why there is none. */
static void choose_line(struct push_route *r, struct slice queue,
                        const struct push_permit *permit, char *why, size_t size)
{
    const struct allow_line *line;
    const char *problem;

    if (!r->readable || !push_format_is_known(r->settings.format)) {
        (void)snprintf(why, size,
                       "it does not support the target's settings; upgrade it");
        return;
    }
    problem = parsed_url_init(&r->url, r->settings.url, false);
    if (problem != NULL) {
        (void)snprintf(why, size, "the URL is invalid: %s", problem);
        return;
    }
    line = allow_list_find(permit->list, queue, &r->url);
    if (line == NULL) {
        size_t len = (size_t)snprintf(
            why, size, "no line of %.256s permits it; add: ", permit->path);

        allow_line_suggest(queue, &r->url, why + len, size - len);
    } else if (!r->settings.is_unsigned && push_format_is_mns(r->settings.format)) {
        problem = push_route_mns_problem(permit, line);
        (void)snprintf(why, size, "%s", problem != NULL ? problem : "");
        r->line = problem == NULL ? line : NULL;
        r->mns_key = permit->mns_key;
        r->keys.sign = permit->key_secret[0] != '\0'; /* the RSA signature is enough */
    } else if (r->keys.sign && permit->key_secret[0] == '\0') {
        (void)snprintf(
            why, size,
            "it cannot sign requests; start it with --key-secret-file FILE, or "
            "set unsigned=true on the target");
    } else {
        r->line = line;
    }
}

/* Takes `r`. */
static struct push_route *judge(struct push_route *r, struct slice queue,
                                const struct push_permit *permit)
{
    char why[LIMIT_PUSH_REASON + 1];

    r->references = 1;
    r->list = allow_list_share(permit->list);
    choose_line(r, queue, permit, why, sizeof why);
    if (r->line == NULL) {
        r->refusal = strdup(why);
        if (r->refusal == NULL) {
            push_route_release(r);
            return NULL;
        }
    }
    return r;
}

struct push_route *push_route_open(const struct op_push_target *target,
                                   const struct push_permit *permit)
{
    struct push_route *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return NULL;
    }
    r->version = target->version;
    r->readable = push_settings_read(target->attributes, &r->settings);
    r->keys.sign = !r->settings.is_unsigned;
    push_secret_derive(permit->key_secret, target->queue, target->salt,
                       r->keys.current);
    if (target->previous_salt.len > 0) {
        push_secret_derive(permit->key_secret, target->queue, target->previous_salt,
                           r->keys.previous);
        r->keys.previous_until_ms = target->previous_until;
    }
    return judge(r, target->queue, permit);
}

struct push_route *push_route_reopen(const struct push_route *old, struct slice queue,
                                     const struct push_permit *permit)
{
    struct push_route *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return NULL;
    }
    r->version = old->version;
    r->readable = old->readable;
    r->settings = old->settings;
    r->keys = old->keys;
    return judge(r, queue, permit);
}

void push_route_release(struct push_route *r)
{
    if (r == NULL || --r->references > 0) {
        return;
    }
    parsed_url_done(&r->url);
    allow_list_release(r->list);
    free(r->refusal);
    secret_wipe(&r->keys, sizeof r->keys);
    free(r);
}
