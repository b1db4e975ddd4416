/* tool_archive_resend.h: send the messages of a plan, each once, however often the run is interrupted.
 *
 * The cluster records the progress together with each batch (RECOVER), so any later run continues at
 * the first message that is not stored. */
#ifndef HF_BROKER_TOOL_ARCHIVE_RESEND_H
#define HF_BROKER_TOOL_ARCHIVE_RESEND_H

#include "proto/client/client.h" /* before holdfast.h, which then takes its statuses */

#include "broker/tool/tool_command.h"

#define RESEND_AGAIN_ADVICE "to send all the messages once more, add --again"

struct resend {
    struct tool *tool;
    /* An earlier run has kept its progress outside the cluster. */
    bool has_progress_file;
    bool to_topic;
    bool dry_run;         /* resend_open only reads the progress. */
    const char *obstacle; /* Why a real run is rejected, or NULL. */
    uint8_t hash[32];
    uint32_t epoch; /* Of the undo in the cluster; 0: it has not begun. */
    uint64_t next;  /* All messages before this one are stored. */
    bool finished;  /* The whole plan was carried out. */
    uint64_t batch_first;
    uint64_t total;
    uint64_t seen; /* Messages of the plan so far. */
    struct op_send batch;
    struct op_send_entry entries[LIMIT_BATCH];
    uint64_t batch_bytes;
    char queue[LIMIT_QUEUE_NAME + 1];
    struct arena arena; /* Of the batch. */
};

/* These return an exit code, and have reported a failure. Call resend_close in either case. */

/* Find the progress of earlier runs. `again` starts over if they have finished or cannot be continued. */
int resend_open(struct resend *r, bool again);
/* The next SEND of the plan, as its fields. They are copied. */
int resend_add(struct resend *r, struct slice fields);
/* Send the last batch. */
int resend_flush(struct resend *r);
int resend_finish(struct resend *r);
void resend_close(struct resend *r);

/* How many messages a run would send. Call it after resend_open. */
uint64_t resend_remaining(const struct resend *r);

/* Send any request to the leader. `answer` may be NULL; otherwise it is given on success. */
int resend_ask(struct tool *t, const struct op_request *request,
               struct client_answer **answer, struct hf_error *error);
int resend_show(struct tool *t, bool topic, const char *name,
                struct client_answer **answer, struct hf_error *error);

#endif
