/* tool_archive_follow.c: follow the log of a cluster.
 *
 * "Complete up to" comes only from the leader: it is the time of its latest position whose entries are
 * synced here. So an idle cluster is current, and a follower that is cut off is not. Entries come from
 * a follower if one has them. If no node has the next entry any more, the archive gets a gap and goes on
 * at the leader's position.
 *
 * A cluster whose disks were rolled back has its old id, and can repeat indexes and terms. But it cannot
 * keep a connection. So nothing that a node says on a connection counts before it has returned the last
 * entries of the archive on that connection. */
#include "broker/tool/archive/tool_archiver.h"

#include "broker/base/log.h"
#include "proto/bytes.h"

#include <inttypes.h>

#define COMMIT_WAIT_MS 20   /* A follower hears of a commit with the next heartbeat. */
#define IDLE_ROUNDS    2u   /* After these, another node is asked. */
#define SET_BACK_MS    1000 /* A change of leader moves the date back by less. */
#define ANCHOR_TRIES   32u  /* Entries that are searched for one with content. */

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
    if (m->reachable && m->condition == CONDITION_OK && m->node != leader &&
        v->node_count + 1 < HF_MEMBERS_MAX) {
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
    /* A leader of the last release does not count seen time. */
    v.seen_ms = status->seen_time != 0 ? status->seen_time : v.position.cluster_ms;
    (void)snprintf(v.origin.name, sizeof v.origin.name, "%.*s",
                   (int)status->cluster.len,
                   status->cluster.len > 0 ? (const char *)status->cluster.data : "");
    for (uint32_t i = 0; i < status->member_count; i++) {
        take_member(client, &v, &status->members[i], status->node);
    }
    v.nodes[v.node_count++] = -1;
    client_answer_free(answer);
    a->view = v;
    return HF_OK;
}

/* ---- entries ---- */

enum reading {
    READ_ENTRIES,
    READ_NOTHING_YET,
    READ_TOO_OLD,
    READ_FAILED,
    READ_DIFFERENT,
    READ_FATAL
};

static bool is_well_formed(struct slice data)
{
    struct bytes_reader r = {.data = data.data, .len = data.len};

    while (r.at < r.len && !r.failed) {
        (void)bytes_read_u64(&r);
        (void)bytes_take(&r, bytes_read_u32(&r));
    }
    return !r.failed;
}

/* Gives the answer, or NULL. */
static struct client_answer *fetch(struct archiver *a, int node, uint64_t index,
                                   uint32_t max_bytes, struct hf_error *trouble)
{
    struct client_call *call = client_call_new(OP_LOG_READ);
    struct client_answer *answer;

    if (call == NULL) {
        (void)client_out_of_memory(trouble);
        return NULL;
    }
    call->node = node;
    call->read = true;
    call->request.log_read = (struct op_log_read){
        .log_index = index,
        .max = max_bytes,
        .archived_at = {.set = archiver_has_base(a), .value = a->writer.complete_ms},
    };
    if (client_ask(a->tool->client, call, NULL, &answer, trouble) != HF_OK) {
        return NULL;
    }
    if (answer->reply.log_read.cluster_id != a->writer.cluster_id ||
        !is_well_formed(answer->reply.log_read.data)) {
        (void)client_error(trouble, HF_E_PROTOCOL, "%s",
                           "a node answered for another cluster, or with bad entries");
        client_answer_free(answer);
        return NULL;
    }
    return answer;
}

/* Of a reply with one entry, which is the anchor or one of the empty entries behind it. */
static bool is_same_entry(const struct archive_writer *w, uint64_t index,
                          struct slice data)
{
    struct slice entry =
        slice_of(data.data + LOG_READ_HEAD_BYTES, data.len - LOG_READ_HEAD_BYTES);
    struct archive_anchor found = archive_anchor_of(index, entry);

    return (index < w->end.index || bytes_get_u64(data.data) == w->end.term) &&
           (index > w->anchor.index
                ? entry.len == 0
                : memcmp(found.head, w->anchor.head, sizeof found.head) == 0);
}

/* READ_ENTRIES: the node has the entries with which the archive ends. */
static enum reading compare(struct archiver *a, int node, struct hf_error *trouble)
{
    const struct archive_writer *w = &a->writer;
    enum reading lacking = node < 0 && a->view.position.index < w->end.index
                               ? READ_DIFFERENT
                               : READ_FAILED;
    enum reading result = READ_ENTRIES;

    if (w->anchor.index ==
        0) { /* Without a base, nothing could be joined to the wrong history. */
        return lacking == READ_DIFFERENT ? lacking
               : archiver_has_base(a)    ? READ_TOO_OLD
                                         : READ_ENTRIES;
    }
    for (uint64_t i = w->anchor.index; i <= w->end.index && result == READ_ENTRIES;
         i++) {
        struct client_answer *answer = fetch(a, node, i, 1, trouble);

        if (answer == NULL) {
            return READ_FAILED;
        }
        if (answer->reply.log_read.data.len == 0) {
            result = answer->reply.log_read.first_index > i ? READ_TOO_OLD : lacking;
        } else if (!is_same_entry(w, i, answer->reply.log_read.data)) {
            result = READ_DIFFERENT;
        }
        client_answer_free(answer);
    }
    return result;
}

/* The same, once for each connection. */
static enum reading prove(struct archiver *a, int node, struct hf_error *trouble)
{
    const struct finder *f = &a->tool->client->finder;
    const int place = node >= 0 ? node : f->leader;
    const uint64_t safe = a->writer.anchor.index != 0 ? a->writer.end.index : 0;
    enum reading result;
    int64_t opened_ms;

    if (place < 0) {
        return READ_FAILED;
    }
    opened_ms = f->nodes[place].link.opened_ms;
    if (a->proved_ms[place] == opened_ms) {
        return READ_ENTRIES;
    }
    a->base_limit = safe < a->base_limit ? safe : a->base_limit;
    result = compare(a, node, trouble);
    if (f->nodes[place].link.opened_ms != opened_ms ||
        (node < 0 && f->leader != place)) {
        return READ_FAILED;
    }
    a->proved_ms[place] = result == READ_ENTRIES ? opened_ms : 0;
    return result;
}

static enum reading take_reply(struct archiver *a,
                               const struct op_log_read_reply *reply, uint64_t last)
{
    const struct archive_position *end = &a->writer.end;
    struct bytes_reader r = {.data = reply->data.data, .len = reply->data.len};

    if (reply->term != 0 && end->term != 0 && reply->term != end->term) {
        return READ_DIFFERENT;
    }
    if (r.len == 0) {
        return reply->first_index > end->index + 1 ? READ_TOO_OLD : READ_NOTHING_YET;
    }
    while (r.at < r.len && end->index < last) {
        uint64_t term = bytes_read_u64(&r);
        uint32_t len = bytes_read_u32(&r);

        archive_writer_add(&a->writer, term, slice_of(bytes_take(&r, len), len));
    }
    a->bytes_since_base += r.at;
    return archive_writer_flush(&a->writer, &a->error) == HF_OK ? READ_ENTRIES
                                                                : READ_FATAL;
}

static enum reading read_from(struct archiver *a, int node, uint64_t last,
                              struct hf_error *trouble)
{
    struct client_answer *answer =
        fetch(a, node, a->writer.end.index + 1, LIMIT_BACKUP_PIECE, trouble);
    enum reading result;

    if (answer == NULL) {
        return READ_FAILED;
    }
    result = prove(a, node, trouble);
    result =
        result == READ_ENTRIES ? take_reply(a, &answer->reply.log_read, last) : result;
    client_answer_free(answer);
    return result;
}

/* Try each node in turn, from the present source on. READ_TOO_OLD: none has the entry, and the leader
 * has said so. A follower that still lacks it then will never get it. READ_DIFFERENT, too, is the
 * leader's word. */
static enum reading read_from_any(struct archiver *a, uint64_t last,
                                  struct hf_error *trouble)
{
    enum reading of_leader = READ_FAILED;

    for (unsigned i = 0; i < a->view.node_count; i++) {
        int node = a->view.nodes[a->source %= a->view.node_count];
        struct hf_error error = {0};
        enum reading result = read_from(a, node, last, &error);

        if (result == READ_ENTRIES || result == READ_FATAL ||
            (result == READ_DIFFERENT && node < 0) ||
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

/* It begins with the last entry that has content, so that it has an anchor even if the cluster is idle. */
int archiver_begin_chain(struct archiver *a)
{
    const uint64_t position = a->view.position.index;
    const uint64_t lowest = a->writer.fd >= 0 ? a->writer.end.index + 2 : 1;
    uint64_t first = position + 1;
    struct client_answer *answer;
    struct hf_error ignored;

    for (uint64_t i = position;
         first > position && i >= lowest && i + ANCHOR_TRIES > position &&
         (answer = fetch(a, -1, i, 1, &ignored)) != NULL;
         i--) {
        first = answer->reply.log_read.data.len > LOG_READ_HEAD_BYTES ? i : first;
        client_answer_free(answer);
    }
    return archive_writer_begin(&a->writer, first, &a->error);
}

static int leave_gap(struct archiver *a)
{
    log_line(LOG_WARN, "archive",
             "gap: no node can continue the log from entry %" PRIu64
             "; going on at entry %" PRIu64 " with a new base. "
             "Raise trailing-bytes on the nodes to bridge longer absences",
             a->writer.end.index, a->view.position.index);
    a->awaited.index = 0;
    a->filling_ms = 0;
    a->upkeep_due = true;
    return archiver_begin_chain(a);
}

/* It stops at the leader's position, so that a file ends with the state of the time in its last mark. */
static int read_round(struct archiver *a, bool fresh, struct hf_error *trouble)
{
    int64_t until_ms = clock_mono_ms() + ARCHIVER_ROUND_MS;
    uint64_t before = a->writer.end.index;
    enum reading result;
    bool behind;

    if (fresh) { /* A busy leader may not have the entries of this round on its disk yet. */
        (void)prove(a, -1, &(struct hf_error){0});
    }
    do {
        result = read_from_any(a, fresh ? a->view.position.index : UINT64_MAX, trouble);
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
    if (fresh && result <= READ_NOTHING_YET) {
        result = prove(a, -1, trouble);
        a->proved = result == READ_ENTRIES;
    }
    if (fresh && (result == READ_DIFFERENT || (result == READ_TOO_OLD && !behind))) {
        a->state[STATE_ENDING] =
            result == READ_DIFFERENT ? ARCHIVE_ROLLED_BACK : ARCHIVE_UNPROVED;
    }
    return result == READ_FATAL ? HF_E_IO : HF_OK;
}

int archiver_follow(struct archiver *a, bool fresh, struct hf_error *trouble)
{
    const struct op_stamp *position = &a->view.position;
    struct hf_error ignored;
    int64_t complete_ms = 0;
    int rc;

    a->proved = false;
    rc = read_round(a, fresh, fresh ? trouble : &ignored);
    if (rc != HF_OK) {
        return rc;
    }
    if (a->awaited.index != 0 && a->awaited.index <= a->writer.end.index) {
        complete_ms = a->awaited.cluster_ms;
        a->awaited.index = 0;
    }
    if (a->proved && position->index <= a->writer.end.index) {
        complete_ms = position->cluster_ms;
    } else if (a->proved && a->awaited.index == 0) {
        a->awaited = *position;
    }
    /* The clocks were set back. A restore to a later time needs a base from after that, because a
     * replay ends at the first entry whose date is past the target. */
    if (complete_ms != 0 && complete_ms < a->writer.complete_ms - SET_BACK_MS) {
        a->writer.complete_ms = 0;
        a->base_wanted = true;
    }
    return archive_writer_mark(&a->writer, complete_ms, &a->error);
}
