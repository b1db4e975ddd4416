/* tool_selection.h: the failed messages that a command line of `failed ...` selects. */
#ifndef HF_BROKER_TOOL_SELECTION_H
#define HF_BROKER_TOOL_SELECTION_H

#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "proto/error_text.h"

#define SELECTION_ID_TEXT (2 * ERROR_TEXT_ID_BYTES + 1)

/* What the command line selects, and how far the requests have come. */
struct selection {
    struct tool *t;
    bool
        retrying; /* The messages that wait for a retry, instead of the dead letters. */
    bool all;
    bool partial; /* `error` may be a part of a message's error. */
    struct slice task;
    struct slice error_id;
    struct slice error;
    struct slice tag;
    struct slice key;
    struct slice group;
    struct optional_ms since;
    struct tool_cursor cursor;
    uint8_t id_bytes[ERROR_TEXT_ID_BYTES];
};

/* Read a flag such as --tag. False: the value is empty or too long, and that was reported. An empty
 * one must never select all messages, because a script's variable may be unset. */
bool selection_read_name(struct tool *t, const char *flag, size_t longest,
                         struct slice *out);

/* Returns an exit code, as do the other functions with an int. */
int selection_read(struct tool *t, struct selection *s);
/* Whether it has a tag, a key or a group. */
bool selection_is_narrowed(const struct selection *s);

/* "dead letters" or "waiting retries". */
const char *selection_noun(const struct selection *s);
/* As in "no dead letters with this tag". */
void selection_print_none(FILE *out, const struct selection *s);
/* Name the failed messages of the queue that the selection has not looked at. */
int selection_hint_at_others(struct selection *s);

enum selection_page { SELECTION_MESSAGES, SELECTION_ERRORS, SELECTION_IDS };

struct op_request selection_list_request(const struct selection *s,
                                         enum selection_page page, int64_t limit);
/* A client_convert_fn for a page of messages. */
int selection_convert_page(struct client_answer *answer);

#endif
