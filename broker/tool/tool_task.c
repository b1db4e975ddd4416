/* tool_task.c: see tool_task.h. */
#include "broker/tool/tool_task.h"

#include "broker/tool/tool_format.h"

#include <stdlib.h>
#include <string.h>

#define ARGUMENT_BYTES 200

static struct hf_bytes name_of(const struct hf_message *message)
{
    for (size_t i = 0; i < message->attribute_count; i++) {
        const struct hf_attribute *a = &message->attributes[i];

        if (a->type == HF_TEXT && a->name.len == 4 &&
            memcmp(a->name.data, "task", 4) == 0) {
            return a->bytes;
        }
    }
    return hf_text("");
}

/* Celery's text for a list or a dictionary, or Django's JSON. Returns whether it had any. */
static bool print_arguments(FILE *out, const char *before, const json_t *value)
{
    char *dumped = json_dumps(value, 0); /* NULL unless it is an array or an object */
    const char *text = json_is_string(value) ? json_string_value(value) : dumped;
    size_t len = text != NULL && strcmp(text, "{}") != 0 ? strlen(text) : 0;

    if (len >= 2 && strchr("([", text[0]) != NULL &&
        strchr(")]", text[len - 1]) != NULL) {
        len -= text[len - 2] == ',' ? 3 : 2;
        text++;
    }
    if (len > 0) {
        fputs(before, out);
        format_preview(out, hf_data(text, len), ARGUMENT_BYTES);
    }
    free(dumped);
    return len > 0;
}

bool tool_task_print(FILE *out, const struct hf_message *message)
{
    const struct hf_bytes name = name_of(message);
    json_t *body = name.len > 0 ? json_loadb(message->body.data, message->body.len,
                                             JSON_ALLOW_NUL, NULL)
                                : NULL;
    const json_t *headers = json_object_get(body, "headers");
    const bool celery = json_object_get(headers, "task") != NULL;
    const json_t *call = celery ? headers : body;
    const bool is_task = celery || json_is_array(json_object_get(body, "args"));

    if (is_task) {
        bool any;

        fputs(json_object_get(body, "holdfast_revoked") != NULL ? "revoked: " : "",
              out);
        format_text(out, name);
        fputc('(', out);
        any = print_arguments(out, "",
                              json_object_get(call, celery ? "argsrepr" : "args"));
        (void)print_arguments(out, any ? ", " : "",
                              json_object_get(call, celery ? "kwargsrepr" : "kwargs"));
        fputc(')', out);
    }
    json_decref(body);
    return is_task;
}
