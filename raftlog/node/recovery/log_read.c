/* log_read.c: committed entries for an archive; see raftlog.h. They are read from disk off the loop.
 * A stop waits for these reads as for any other of the log. An entry is returned as it was applied, so
 * a command that the cluster has skipped is replaced by its SKIP (machine/frozen/skip.h). */
#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/node/node.h"

#include <stdlib.h>

#define LOG_READS_MAX 4u

struct log_read {
    struct raftlog *node;
    uint32_t max_bytes;
    raftlog_read_fn done;
    void *ctx;
};

static struct op_log_read_reply describe(const struct raftlog *r, uint64_t first)
{
    uint64_t readable = driver_readable(r->driver);

    return (struct op_log_read_reply){
        .cluster_id = r->identity.cluster_id,
        .first_index = driver_first_index(r->driver),
        .commit = readable,
        .term = first - 1 <= readable ? driver_entry_term(r->driver, first - 1) : 0,
    };
}

static void on_read(void *ctx, uint64_t first, const struct slice *payloads,
                    uint32_t count)
{
    struct log_read *read = ctx;
    struct raftlog *r = read->node;
    struct op_log_read_reply reply = describe(r, first);
    struct op_buffer data = {0};
    struct skip_list skips = {0};
    int rc = skip_list_load(&skips, r->machine, first, first + count - 1);

    for (uint32_t i = 0; i < count && rc == HF_OK; i++) {
        struct slice entry = payloads[i];
        uint8_t head[LOG_READ_HEAD_BYTES];
        uint32_t len;

        rc = skip_list_rewrite(&skips, first + i, &entry);
        len = driver_entry_is_command(r->driver, first + i) ? entry.len : 0;
        if (i > 0 && data.len + sizeof head + len > read->max_bytes) {
            break;
        }
        len = PLANTED(log_read_empties_last) && i > 0 && i + 1 == count ? 0 : len;
        bytes_put_u64(head, driver_entry_term(r->driver, first + i));
        bytes_put_u32(head + 8, len);
        op_buffer_append(&data, head, sizeof head);
        if (len > 0) {
            op_buffer_append(&data, entry.data, len);
        }
    }
    reply.data = slice_of(data.data, data.len);
    r->exports.log_reads--;
    read->done(read->ctx, data.failed ? HF_E_MEMORY_LOW : rc, &reply);
    skip_list_done(&skips);
    op_buffer_done(&data);
    free(read);
}

int raftlog_read(struct raftlog *r, uint64_t first, uint32_t max_bytes,
                 raftlog_read_fn done, void *ctx)
{
    struct op_log_read_reply reply;
    struct log_read *read;
    int rc;

    if (!node_may(r, MAY_EXPORT)) {
        return HF_E_UNAVAILABLE;
    }
    reply = describe(r, first);
    if (first < reply.first_index || first > reply.commit) {
        done(ctx, HF_OK, &reply);
        return HF_OK;
    }
    if (r->exports.log_reads == LOG_READS_MAX) {
        return HF_E_RATE_LIMITED;
    }
    read = malloc(sizeof *read);
    if (read == NULL) {
        return HF_E_MEMORY_LOW;
    }
    *read =
        (struct log_read){.node = r, .max_bytes = max_bytes, .done = done, .ctx = ctx};
    rc = driver_read(r->driver, first, reply.commit, on_read, read);
    if (rc != HF_OK) {
        free(read);
        return rc;
    }
    r->exports.log_reads++;
    return HF_OK;
}
