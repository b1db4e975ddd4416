/* client_backup.c: hf_backup: the whole state, piece by piece from one node.
 *
 *   a read from the leader      whatever was confirmed before is at or below its index
 *   who is there                a follower, unless the caller names a node
 *   BACKUP at least that index  asked again while the node is not that far
 *   BACKUP_READ ...             asked again while the node writes the file
 *
 * All of it is asked of one node on one connection; when that is lost the backup is. */
#include "proto/client/client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define AGAIN_MS 50

struct backup {
    struct hf_client *client;
    int node;          /* index in the finder */
    uint64_t at_least; /* index that the backup has to reach */
    uint64_t number;   /* as the node calls it */
    struct hf_backup about;
    hf_backup_fn piece;
    void *ctx;
    bool done;    /* a piece has come: the node has written the file */
    uint64_t got; /* bytes of the file, in all */
};

static int again(struct hf_client *c, struct hf_error *error)
{
    int rc = hf_poll(c, NULL, 0, AGAIN_MS);

    return rc == HF_OK ? HF_OK
                       : client_error(error, rc, "%s", "waiting for the node failed");
}

static int ask(struct backup *b, struct client_call *call, struct client_answer **out,
               struct hf_error *error)
{
    call->node = b->node;
    call->read = true;
    return client_ask(b->client, call, NULL, out, error);
}

int client_leader_position(struct hf_client *c, struct op_stamp *position, struct hf_error *error)
{
    /* Any permission allows this read. Only a write is sure to reach the leader if reads may be stale. */
    struct client_call *call = client_call_new(c->stale_reads ? OP_NOOP : OP_QUEUE_LIST);
    struct op_reply reply;
    int rc;

    if (call == NULL) {
        return client_out_of_memory(error);
    }
    if (c->stale_reads) {
        call->request.noop.body = slice_text("");
    } else {
        call->request.queue_list.limit = 1;
    }
    call->read = true;
    rc = client_ask_numbers(c, call, &reply, error);
    if (rc == HF_OK) {
        *position = reply.stamp;
    }
    return rc;
}

static void take_beginning(struct backup *b, const struct op_backup_reply *reply)
{
    b->number = reply->backup;
    b->about.node = reply->node;
    b->about.cluster_id = reply->cluster_id;
    b->about.index = reply->index;
    b->about.term = reply->term;
    b->about.cluster_ms = reply->cluster_ms;
}

static int begin(struct backup *b, struct hf_error *error)
{
    int64_t end_ms = client_now_ms() + b->client->timeout_ms;
    int rc;

    do {
        struct client_call *call = client_call_new(OP_BACKUP);
        struct client_answer *answer;
        struct hf_error refusal;

        if (call == NULL) {
            return client_out_of_memory(error);
        }
        call->request.backup.at_least = b->at_least;
        rc = ask(b, call, &answer, &refusal);
        if (rc == HF_OK) {
            take_beginning(b, &answer->reply.backup);
            client_answer_free(answer);
        }
        if (rc != HF_E_UNAVAILABLE || refusal.unreachable || client_now_ms() > end_ms) {
            if (error != NULL) {
                *error = refusal;
            }
            return rc;
        }
        rc = again(b->client, error);
    } while (rc == HF_OK);
    return rc;
}

/* The next piece of the file goes to the caller. */
static int take_piece(struct backup *b, const struct op_backup_read_reply *reply,
                      struct hf_error *error)
{
    struct slice data = reply->data;

    b->done = true;
    b->about.bytes = reply->bytes;
    b->about.digest = reply->digest;
    if (data.len == 0 || b->got + data.len > b->about.bytes) {
        return client_error(error, HF_E_PROTOCOL, "%s",
                            "the node sent an unexpected part of the backup");
    }
    if (b->piece(b->ctx, data.data, data.len) != 0) {
        return client_error(error, HF_E_CLOSED, "%s", "the backup was cancelled by the "
                                                      "caller");
    }
    b->got += data.len;
    return HF_OK;
}

static int read_all(struct backup *b, struct hf_error *error)
{
    while (!b->done || b->got < b->about.bytes) {
        struct client_call *call = client_call_new(OP_BACKUP_READ);
        struct client_answer *answer;
        int rc;

        if (call == NULL) {
            return client_out_of_memory(error);
        }
        call->request.backup_read.backup = b->number;
        call->request.backup_read.offset = b->got;
        call->request.backup_read.max = LIMIT_BACKUP_PIECE;
        rc = ask(b, call, &answer, error);
        if (rc == HF_OK) {
            /* Not done: the node still writes the file. */
            rc = answer->reply.backup_read.done
                     ? take_piece(b, &answer->reply.backup_read, error)
                     : again(b->client, error);
            client_answer_free(answer);
        }
        if (rc != HF_OK) {
            return rc;
        }
        client_progress(b->client, b->got, b->done ? b->about.bytes : 0);
    }
    return HF_OK;
}

/* The node that was named; else one that follows, for the leader has enough to do. */
static const struct hf_node *choose(const struct hf_node *nodes, size_t count,
                                    uint64_t wanted)
{
    const struct hf_node *best = NULL;

    for (size_t i = 0; i < count; i++) {
        const struct hf_node *n = &nodes[i];

        if (n->error.status != HF_OK || (wanted != 0 && n->node != wanted)) {
            continue;
        }
        if (wanted != 0 || strcmp(n->state, "follower") == 0) {
            return n;
        }
        if (strcmp(n->state, "leader") == 0) {
            best = n;
        }
    }
    return best;
}

static int find_node(struct hf_client *c, uint64_t wanted, int *index,
                     struct hf_error *error)
{
    struct hf_node *nodes = calloc(HF_MEMBERS_MAX, sizeof *nodes);
    const struct hf_node *n;
    size_t count = 0;
    int rc;

    if (nodes == NULL) {
        return client_out_of_memory(error);
    }
    rc = hf_cluster_status(c, 0, nodes, HF_MEMBERS_MAX, &count, error);
    if (rc != HF_OK) {
        free(nodes);
        return rc;
    }
    n = choose(nodes, count, wanted);
    *index = n == NULL ? -1 : finder_add(&c->finder, slice_text(n->address), false);
    free(nodes);
    if (*index >= 0) {
        return HF_OK;
    }
    if (wanted != 0) {
        return client_error(error, HF_E_UNAVAILABLE,
                            "node %" PRIu64 " is unknown or does not respond: see "
                            "'holdfast cluster status'",
                            wanted);
    }
    return client_error(error, HF_E_UNAVAILABLE, "%s",
                        "no node with a copy of the data is reachable");
}

int hf_backup(struct hf_client *c, uint64_t node, hf_backup_fn piece, void *ctx,
              struct hf_backup *about, struct hf_error *error)
{
    struct backup b = {.client = c, .piece = piece, .ctx = ctx};
    struct op_stamp position = {0};
    int rc = client_leader_position(c, &position, error);

    if (rc == HF_OK) {
        b.at_least = position.index;
        rc = find_node(c, node, &b.node, error);
    }
    if (rc == HF_OK) {
        rc = begin(&b, error);
    }
    if (rc == HF_OK) {
        rc = read_all(&b, error);
    }
    if (about != NULL) {
        *about = b.about;
    }
    return rc;
}
