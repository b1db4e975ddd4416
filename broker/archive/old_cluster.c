/* old_cluster.c: see old_cluster.h. */
#include "broker/archive/old_cluster.h"

#include <stdlib.h>
#include <string.h>

int old_cluster_check(struct hf_client *client, uint64_t cluster_id, bool own_addresses,
                      struct archive_error *error)
{
    struct hf_node *nodes = calloc(HF_MEMBERS_MAX, sizeof *nodes);
    struct hf_error failure = {.sentence = "out of memory"};
    size_t count = 0;
    int rc = HF_OK;

    if (nodes == NULL || hf_cluster_status(client, 0, nodes, HF_MEMBERS_MAX, &count,
                                           &failure) != HF_OK) {
        rc = archive_fail(error, HF_E_UNAVAILABLE,
                          "no node of the old cluster could be asked (%s): make sure "
                          "that none can come back",
                          failure.sentence);
    }
    /* Nodes that reject the login are described even if the call fails for want of others. */
    for (size_t i = 0; nodes != NULL && i < HF_MEMBERS_MAX; i++) {
        const struct hf_node *n = &nodes[i];
        bool is_it = n->error.status == HF_OK
                         ? n->cluster_id == cluster_id
                         : own_addresses && strcmp(n->state, "login refused") == 0;

        if (is_it && n->leader_id != 0 && n->leader_id == n->node) {
            rc = archive_fail(error, HF_E_CONFLICT,
                              "the old cluster still has a leader at %s, and both "
                              "clusters would deliver "
                              "the same messages: stop and disable its nodes and "
                              "gateways first. For a "
                              "rehearsal, add --paused --force",
                              n->address);
        }
    }
    free(nodes);
    return rc;
}
