/* operation.c: the command `operation`, by the library's function for each. */
#include "tests/clients/drivers/c/driver.h"

#include "proto/check.h"

#include <string.h>

void operation_run(struct hf_client *client, const json_t *command,
                   struct hf_error *error)
{
    const char *op = text_in(command, "op");
    const json_t *fields = json_object_get(command, "fields");
    const char *queue = text_in(fields, "queue");
    const char *topic = text_in(fields, "topic");
    const char *user = text_in(fields, "user");
    struct hf_change change = {.kind = (int)number_in(fields, "kind"),
                               .key = text_in(fields, "key")};
    struct hf_messages *messages = NULL;
    struct hf_heartbeat *heartbeat = NULL;

    CHECK(text_in(fields, "id") == NULL ||
          hf_id_parse(text_in(fields, "id"), &change.id) == HF_OK);
    if (strcmp(op, "queue_delete") == 0) {
        (void)hf_queue_delete(client, queue, 0, NULL, error);
    } else if (strcmp(op, "topic_delete") == 0) {
        (void)hf_topic_delete(client, topic, 0, error);
    } else if (strcmp(op, "topic_set") == 0) {
        (void)hf_topic_set(client, topic, NULL, 0, 0, NULL, error);
    } else if (strcmp(op, "topic_unsubscribe") == 0) {
        (void)hf_topic_unsubscribe(client, topic, queue, error);
    } else if (strcmp(op, "recur_remove") == 0) {
        (void)hf_recur_remove(client, queue, change.key, error);
    } else if (strcmp(op, "user_remove") == 0) {
        (void)hf_user_remove(client, user, error);
    } else if (strcmp(op, "token_revoke") == 0) {
        (void)hf_token_revoke(client, user, text_in(fields, "name"), error);
    } else if (strcmp(op, "modify") == 0) {
        (void)hf_change(client, queue, &change, NULL, error);
    } else if (strcmp(op, "topic_modify") == 0) {
        (void)hf_topic_change(client, topic, &change, NULL, error);
    } else if (strcmp(op, "topic_decide") == 0) {
        (void)hf_topic_commit(client, topic, change.id, NULL, NULL, error);
    } else if (strcmp(op, "topic_check") == 0) {
        if (hf_topic_check(client, topic, 1, 0, &messages, error) == HF_OK) {
            hf_messages_free(messages);
        }
    } else {
        CHECK(strcmp(op, "heartbeat") == 0);
        if (hf_heartbeat(client, bytes_of_hex(text_in(fields, "session")).data, NULL, 0,
                         0, 0, &heartbeat, error) == HF_OK) {
            hf_heartbeat_free(heartbeat);
        }
    }
}
