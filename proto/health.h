/* health.h: what it means for service that some voting nodes do not work.
 *
 * The leader's log and `holdfast cluster status` say it with the sentences from here, and
 * the metric may_fail has the number, so that all three say the same. */
#ifndef HF_PROTO_HEALTH_H
#define HF_PROTO_HEALTH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HEALTH_SENTENCE 200u

struct health {
    uint32_t voters;  /* nodes that vote */
    uint32_t working; /* of these, the ones that run and can confirm what is sent */
    uint32_t lagging; /* the ones that run, but are stuck or catching up */
};

/* What a node tells the others about its client port and its certificates. */
enum health_security {
    SECURITY_REPORTED = 1, /* Releases before 0.6.0 report nothing. */
    SECURITY_LOGINS = 2,
    SECURITY_TLS = 4,
    SECURITY_CLIENT_CERTIFICATES = 8,
    SECURITY_OPEN = 16, /* Remote clients need neither a login nor a certificate. */
    SECURITY_BAD_CERTIFICATE = 32 /* A restart would load one that cannot be used. */
};

/* In rising order of severity. A slow node still confirms sends, so it counts as working. */
enum health_grade { HEALTH_OK, HEALTH_SLOW, HEALTH_CATCHING_UP, HEALTH_STUCK };

struct health_condition {
    enum health_grade grade;
    const char *state, *cause; /* Labels of the metric member_condition. */
    const char *text;          /* Follows "node 3 is ". */
};

/* Describes an `enum condition`. One that this release does not know counts as ok. */
const struct health_condition *health_condition(unsigned condition);

/* Enough of them work to confirm what is sent. */
bool health_serves(const struct health *h);

/* How many more voting nodes may fail before service stops. */
uint32_t health_may_fail(const struct health *h);

/* What is wrong, as a sentence without a full stop; "" when nothing is. A cluster that is
 * one node by intention is not warned of: the caller knows. */
void health_sentence(const struct health *h, char *out, size_t size);

struct op_node_status_reply;

#define HEALTH_SENDS_STUCK "stuck nodes block sends: see 'holdfast cluster status'"
/* Judged by the status of the leader. */
bool health_sends_are_stuck(const struct op_node_status_reply *leader);

#endif
