/* old_cluster.h: is the cluster that a restore or rescue would replace still at work? */
#ifndef HF_BROKER_ARCHIVE_OLD_CLUSTER_H
#define HF_BROKER_ARCHIVE_OLD_CLUSTER_H

#include "proto/op.h" /* before holdfast.h, which then takes its statuses */

#include "broker/archive/files.h"
#include "proto/holdfast.h"

#define OLD_CLUSTER_WAIT_MS 2000 /* for its nodes to answer */

/* HF_E_CONFLICT: a node that the client knows leads the cluster of this id. A leader that rejects the
 * login does not tell its id; it counts if `own_addresses` says that the addresses are that cluster's.
 * HF_E_UNAVAILABLE: no node answers. The error says so in both cases. */
int old_cluster_check(struct hf_client *client, uint64_t cluster_id, bool own_addresses,
                      struct archive_error *error);

#endif
