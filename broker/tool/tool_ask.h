/* tool_ask.h: send a request for which the client library has no function, and turn the pages of a
 * list. */
#ifndef HF_BROKER_TOOL_ASK_H
#define HF_BROKER_TOOL_ASK_H

#include "proto/client/client.h"

struct tool;

/* Returns an exit code, and has printed the error unless that is TOOL_DONE. Then it gives `answer`.
 * `convert` may be NULL. */
int tool_ask(struct tool *t, const struct op_request *request,
             client_convert_fn convert, struct client_answer **answer);
/* The same, but it returns the status and prints nothing. */
int tool_try(struct hf_client *client, const struct op_request *request,
             client_convert_fn convert, struct client_answer **answer,
             struct hf_error *error);

/* Where the next page of a list begins: a reply's cursor, or its last name. It is a copy, so the page
 * can be freed. Zero it for the first page. */
struct tool_cursor {
    struct slice position;
    char text[LIMIT_CURSOR + 1]; /* The same bytes as a string. */
};

/* Continue at `next`. Returns false if that is empty, as it is after the last page. */
bool tool_turn_page(struct tool_cursor *cursor, struct slice next);

/* The cluster's level, as its leader has last reported it to this client; 0 without a leader. */
uint32_t tool_known_level(const struct hf_client *client);

/* The whole response about queues->items[which], with the statistics that have no function. */
const struct op_queue_info *tool_queue_info(const struct hf_queues *queues,
                                            size_t which);

/* Say on stderr that a kick or a replay left `skipped` messages, if it did. Returns the exit code. */
int tool_report_skipped(struct tool *t, enum op_code op, uint64_t skipped);

#endif
