/* health.c: see health.h. */
#include "proto/health.h"

#include <inttypes.h>
#include <stdio.h>

static uint32_t majority(const struct health *h)
{
    return h->voters / 2 + 1;
}

bool health_serves(const struct health *h)
{
    return h->working >= majority(h);
}

uint32_t health_may_fail(const struct health *h)
{
    return h->working > majority(h) ? h->working - majority(h) : 0;
}

void health_sentence(const struct health *h, char *out, size_t size)
{
    uint32_t spare = health_may_fail(h);

    if (!health_serves(h)) {
        (void)snprintf(
            out, size,
            "NO SERVICE: %" PRIu32 " of %" PRIu32 " voting nodes are healthy, %" PRIu32
            " "
            "are needed: start the others; if their disks are permanently lost, see "
            "'holdfastd --rescue'",
            h->working, h->voters, majority(h));
    } else if (h->working < h->voters && spare == 0) {
        (void)snprintf(out, size,
                       "DEGRADED: %" PRIu32 " of %" PRIu32
                       " voting nodes are healthy: one more "
                       "failure stops service: start the others",
                       h->working, h->voters);
    } else if (h->working < h->voters) {
        (void)snprintf(out, size,
                       "DEGRADED: %" PRIu32 " of %" PRIu32 " voting nodes are healthy: "
                       "%" PRIu32 " more may fail without stopping service: start the "
                       "others",
                       h->working, h->voters, spare);
    } else if (h->voters == 1) {
        (void)snprintf(
            out, size,
            "DEGRADED: only 1 node votes: service stops if it fails: add two more "
            "('holdfast cluster add ID')");
    } else if (spare == 0) {
        (void)snprintf(out, size,
                       "DEGRADED: only %" PRIu32 " nodes vote: service stops if one of "
                       "them fails: add another ('holdfast cluster add ID')",
                       h->voters);
    } else {
        (void)snprintf(out, size, "%s", "");
    }
}
