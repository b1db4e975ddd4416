/* task_name.c: see task_name.h. */
#include "raftlog/machine/task_name.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <sys/param.h>

#define USUAL_FIELD_BYTES 1024U
#define BYTES_PER_VISIT   4096U

static bool is_text(struct slice text)
{
    return text.len > 0 && text.len <= LIMIT_TASK &&
           memchr(text.data, 0, text.len) == NULL;
}

static bool name_matches(struct slice name, struct slice pattern)
{
    char with_module[sizeof "*." + LIMIT_TASK] = "*.";
    char *alone = with_module + 2;
    char text[LIMIT_TASK + 1];

    if (!is_text(name) || !is_text(pattern)) {
        return false;
    }
    memcpy(alone, pattern.data, pattern.len);
    memcpy(text, name.data, name.len);
    text[name.len] = '\0';
    return fnmatch(alone, text, 0) == 0 || fnmatch(with_module, text, 0) == 0;
}

/* Only the fields are read, so no checksum is verified. */
struct task_name_match task_name_match(struct machine *m, uint64_t id,
                                       struct slice pattern)
{
    struct task_name_match match = {.is_selected = pattern.len == 0};
    uint8_t usual[USUAL_FIELD_BYTES];
    struct slice attributes;
    struct message message;

    if (pattern.len == 0 || !message_peek(m->store, id, &message) ||
        (message.original != 0 &&
         !message_peek(m->store, message.original, &message))) {
        return match;
    }
    const uint32_t capacity = MIN(message.fields_bytes, LIMIT_FRAME_BYTES);
    uint8_t *room = capacity <= sizeof usual ? usual : malloc(capacity);

    if (room == NULL) {
        match.status = HF_E_MEMORY_LOW;
        return match;
    }
    if (message_field(m->store, id, FIELD_ATTRIBUTES, room, capacity, &attributes) ==
        HF_OK) {
        const struct slice name = message_text_attribute(attributes, "task");

        match.is_selected = name_matches(name, pattern);
        match.extra_visits =
            (capacity + MIN(name.len, LIMIT_TASK) * pattern.len) / BYTES_PER_VISIT;
    }
    if (room != usual) {
        free(room);
    }
    return match;
}
