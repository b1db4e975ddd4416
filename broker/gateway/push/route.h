/* route.h: one version of a target, checked against one allow-list. A route never changes, and
 * an open request keeps the route with which it began. */
#ifndef HF_BROKER_GATEWAY_PUSH_ROUTE_H
#define HF_BROKER_GATEWAY_PUSH_ROUTE_H

#include "broker/gateway/push/allow.h"
#include "broker/gateway/push/request.h"

struct push_route {
    size_t references;
    uint64_t version;
    bool readable; /* false: the settings are from a later release */
    struct push_settings settings;
    struct push_keys keys;
    const struct mns_key *mns_key; /* for a signed format of MNS; else NULL */
    struct parsed_url url;
    struct allow_list *list;
    const struct allow_line *line; /* NULL: this gateway does not deliver it */
    char *refusal;                 /* then a sentence that says why */
};

/* What a gateway brings to the decision. */
struct push_permit {
    struct allow_list *list;
    const char *path;
    const char *key_secret;  /* "": none */
    struct mns_key *mns_key; /* NULL: none */
};

/* Both give a route with one reference. NULL: out of memory. */
struct push_route *push_route_open(const struct op_push_target *target,
                                   const struct push_permit *permit);
/* The same target with another allow-list. */
struct push_route *push_route_reopen(const struct push_route *old, struct slice queue,
                                     const struct push_permit *permit);
/* Why this gateway cannot sign the formats of MNS for this line; NULL if it can. */
const char *push_route_mns_problem(const struct push_permit *permit,
                                   const struct allow_line *line);
/* Accepts NULL. */
void push_route_release(struct push_route *r);

#endif
