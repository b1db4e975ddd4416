/* tool_item.h: one item of a transaction, read from JSON in either of two forms:
 *
 *     {"do": "send", "queue": "out", "body": "hello", "delay": "10s"}
 *     {"kind": "send", "queue": "out", "send": {"body": "hello", "delay": "10s"}}
 *
 * The second is that of the HTTP API. The first may also have the fields that
 * `receive --json` prints, so that a received message can be turned into an item. */
#ifndef HF_BROKER_TOOL_TOOL_ITEM_H
#define HF_BROKER_TOOL_TOOL_ITEM_H

#include "broker/tool/tool_command.h"
#include "proto/arena.h"

struct item_reader {
    struct tool *tool;
    struct arena *arena;
    char place[32]; /* for messages: "line 3", "item 2" */
    bool told_ms;   /* that a number counts milliseconds */
};

/* `out` and `part_of` borrow from the object and the arena. Only a send sets `part_of`. False: the
 * error has been printed. */
bool tool_item_read(struct item_reader *r, json_t *object, struct hf_tx_item *out,
                    struct hf_part_of *part_of);
/* "ack", "send" and so on. */
const char *tool_item_kind(int kind);

#endif
