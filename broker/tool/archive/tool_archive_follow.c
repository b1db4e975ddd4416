/* tool_archive_follow.c: follow the log of a cluster.
 *
 * "Complete up to" comes only from the leader: it is the time of its latest position whose entries are
 * synced here. So an idle cluster is current, and a follower that is cut off is not. Entries come from
 * a follower if one has them. If no node has the next entry any more, the archive gets a gap and goes on
 * at the leader's position. */
#include "broker/tool/archive/tool_archiver.h"

#include "broker/base/log.h"
#include "proto/bytes.h"

#include <inttypes.h>

#define COMMIT_WAIT_MS 20 /* A follower hears of a commit with the next heartbeat. */
#define IDLE_ROUNDS    2u /* After these, another node is asked. */

/* ---- the leader ---- */

static void take_member(struct hf_client *client, struct archiver_view *v,
                        const struct op_member *m, uint64_t leader)
{
    char *addresses = v->origin.addresses;
    size_t len = strlen(addresses);
    int node = client_add_node(client, m->client_address);

    if (node < 0) {
        return;
    }
    (void)snprintf(addresses + len, sizeof v->origin.addresses - len, "%s%.*s",
                   len > 0 ? "," : "", (int)m->client_address.len,
                   (const char *)m->client_address.data);
    if (m->reachable && m->node != leader && v->node_count + 1 < HF_MEMBERS_MAX) {
        v->nodes[v->node_count++] = node;
    }
}

/* The position and the id must be of one cluster. A replaced one would answer in another term. */
int archiver_ask_leader(struct archiver *a, struct hf_error *error)
{
    struct hf_client *client = a->tool->client;
    struct archiver_view v = {0};
    const struct op_node_status_reply *status;
    struct client_answer *answer;
    struct client_call *call;
    int rc = client_leader_position(client, &v.position, error);

    if (rc != HF_OK) {
        return rc;
    }
    call = client_call_new(OP_NODE_STATUS);
    if (call == NULL) {
        return client_out_of_memory(error);
    }
    call->read = true;
    rc = client_ask(client, call, NULL, &answer, error);
    if (rc != HF_OK) {
        return rc;
    }
    if (answer->reply.stamp.term != v.position.term) {
        client_answer_free(answer);
        return client_error(error, HF_E_UNAVAILABLE, "%s", "the leader has changed");
    }
    status = &answer->reply.node_status;
    v.cluster_id = status->cluster_id;
    (void)snprintf(v.origin.name, sizeof v.origin.name, "%.*s",
                   (int)status->cluster.len,
                   status->cluster.len > 0 ? (const char *)status->cluster.data : "");
    for (uint32_t i = 0; i < status->member_count; i++) {
        take_member(client, &v, &status->members[i], status->node);
    }
    v.nodes[v.node_count++] = -1;
    client_answer_free(answer);
    if (v.cluster_id == 0) {
        return client_error(error, HF_E_UNSUPPORTED, "%s",
                            "the leader reports no cluster id: upgrade all nodes");
    }
    a->view = v;
    return HF_OK;
}

/* ---- entries ---- */

enum reading { READ_ENTRIES, READ_NOTHING_YET, READ_TOO_OLD, READ_FAILED, READ_FATAL };

static bool is_well_formed(struct slice data)
{
    struct bytes_reader r = {.data = data.data, .len = data.len};

    while (r.at < r.len && !r.failed) {
        (void)bytes_read_u64(&r);
        (void)bytes_take(&r, bytes_read_u32(&r));
    }
    return !r.failed;
}

static enum reading append(struct archiver *a, struct slice data)
{
    struct bytes_reader r = {.data = data.data, .len = data.len};

    while (r.at < r.len) {
        uint64_t term = bytes_read_u64(&r);
        uint32_t len = bytes_read_u32(&r);

        archive_writer_add(&a->writer, term, slice_of(bytes_take(&r, len), len));
    }
    a->bytes_since_base += data.len;
    return archive_writer_flush(&a->writer, &a->error) == HF_OK ? READ_ENTRIES
                                                                : READ_FATAL;
}

static enum reading take_reply(struct archiver *a,
                               const struct op_log_read_reply *reply,
                               struct hf_error *trouble)
{
    const struct archive_position *end = &a->writer.end;

    if (reply->cluster_id != a->writer.cluster_id || !is_well_formed(reply->data)) {
        (void)client_error(trouble, HF_E_PROTOCOL, "%s",
                           "a node answered for another cluster, or with bad entries");
        return READ_FAILED;
    }
    if (reply->term != 0 && end->term != 0 && reply->term != end->term) {
        (void)archive_fail(
            &a->error, HF_E_CONFLICT,
            "entry %" PRIu64
            " of the cluster is not the one in %s, so the cluster was reset to "
            "an earlier state: move that folder away, and start again",
            end->index, a->writer.path);
        return READ_FATAL;
    }
    if (reply->data.len > 0) {
        return append(a, reply->data);
    }
    return reply->first_index > end->index + 1 ? READ_TOO_OLD : READ_NOTHING_YET;
}

static enum reading read_from(struct archiver *a, int node, struct hf_error *trouble)
{
    struct client_call *call = client_call_new(OP_LOG_READ);
    struct client_answer *answer;
    enum reading result;

    if (call == NULL) {
        (void)client_out_of_memory(trouble);
        return READ_FAILED;
    }
    call->node = node;
    call->read = true;
    call->request.log_read = (struct op_log_read){
        .log_index = a->writer.end.index + 1,
        .max = LIMIT_BACKUP_PIECE,
        .archived_at = {.set = archiver_has_base(a), .value = a->writer.complete_ms},
    };
    if (client_ask(a->tool->client, call, NULL, &answer, trouble) != HF_OK) {
        return READ_FAILED;
    }
    result = take_reply(a, &answer->reply.log_read, trouble);
    client_answer_free(answer);
    return result;
}

/* Try each node in turn, from the present source on. READ_TOO_OLD: none has the entry, and the leader
 * has said so. A follower that still lacks it then will never get it. */
static enum reading read_from_any(struct archiver *a, struct hf_error *trouble)
{
    enum reading of_leader = READ_FAILED;

    for (unsigned i = 0; i < a->view.node_count; i++) {
        int node = a->view.nodes[a->source %= a->view.node_count];
        struct hf_error error = {0};
        enum reading result = read_from(a, node, &error);

        if (result == READ_ENTRIES || result == READ_FATAL ||
            (result == READ_NOTHING_YET && of_leader != READ_TOO_OLD)) {
            return result;
        }
        if (node < 0) {
            of_leader = result;
            *trouble = error;
        }
        a->source++;
    }
    return of_leader;
}

static int leave_gap(struct archiver *a)
{
    log_line(LOG_WARN, "archive",
             "gap: no node has entry %" PRIu64
             " any more; continuing after entry %" PRIu64 " with a new base. "
             "Raise trailing-bytes on the nodes to bridge longer absences",
             a->writer.end.index + 1, a->view.position.index);
    a->awaited.index = 0;
    a->filling_ms = 0;
    a->upkeep_due = true;
    return archive_writer_begin(&a->writer, a->view.position.index + 1, &a->error);
}

static int read_round(struct archiver *a, bool fresh, struct hf_error *trouble)
{
    int64_t until_ms = clock_mono_ms() + ARCHIVER_ROUND_MS;
    uint64_t before = a->writer.end.index;
    enum reading result;
    bool behind;

    do {
        result = read_from_any(a, trouble);
        behind = a->writer.end.index < a->view.position.index;
        if (result == READ_NOTHING_YET && behind) {
            (void)hf_poll(a->tool->client, NULL, 0, COMMIT_WAIT_MS);
        }
    } while (result <= READ_NOTHING_YET && behind && clock_mono_ms() < until_ms &&
             a->writer.bytes < ARCHIVER_FILE_BYTES);
    a->idle_rounds = behind && a->writer.end.index == before ? a->idle_rounds + 1 : 0;
    if (a->idle_rounds >= IDLE_ROUNDS) {
        a->idle_rounds = 0;
        a->source++;
    }
    if (result == READ_TOO_OLD && behind && fresh) {
        return leave_gap(a);
    }
    return result == READ_FATAL ? HF_E_IO : HF_OK;
}

/* A leader that has applied less than the archive had a round ago has lost entries, or is very slow. */
static bool is_plausible(const struct archiver *a, struct hf_error *trouble)
{
    if (a->view.position.index >= a->earlier_index) {
        return true;
    }
    (void)client_error(trouble, HF_E_CONFLICT,
                       "the cluster is at entry %" PRIu64
                       ", behind the archive: if it was reset to an earlier "
                       "state, move the archive away",
                       a->view.position.index);
    return false;
}

int archiver_follow(struct archiver *a, bool fresh, struct hf_error *trouble)
{
    const struct op_stamp *position = &a->view.position;
    bool counts = fresh && is_plausible(a, trouble);
    struct hf_error reading = {0};
    int64_t complete_ms = 0;
    int rc;

    a->earlier_index = a->writer.end.index;
    rc = read_round(a, fresh, &reading);
    if (trouble->status == HF_OK) {
        *trouble = reading;
    }
    if (rc != HF_OK) {
        return rc;
    }
    if (a->awaited.index != 0 && a->awaited.index <= a->writer.end.index) {
        complete_ms = a->awaited.cluster_ms;
        a->awaited.index = 0;
    }
    /* While entries cannot be read, an idle cluster must not look archived. */
    if (counts && reading.status == HF_OK && position->index <= a->writer.end.index) {
        complete_ms = position->cluster_ms;
    } else if (counts && a->awaited.index == 0 &&
               position->index > a->writer.end.index) {
        a->awaited = *position;
    }
    return archive_writer_mark(&a->writer, complete_ms, &a->error);
}
