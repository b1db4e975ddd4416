/* driver.h: the conformance suite's driver for libholdfast. ../../README.md has the
 * protocol. */
#ifndef HF_TESTS_CLIENTS_DRIVER_H
#define HF_TESTS_CLIENTS_DRIVER_H

#include "proto/holdfast.h"

#include <jansson.h>
#include <stdbool.h>

/* ---- values.c: JSON to and from the library's structs ---- */

/* A message to send. It borrows from the command that it was read from. */
struct outgoing {
    struct hf_send_entry entry;
    struct hf_attribute attributes[64];
    struct hf_attribute retry[2];
    struct hf_bytes key;
    struct hf_part_of part_of;
};

const char *text_in(const json_t *object, const char *name); /* NULL if absent */
int64_t number_in(const json_t *object, const char *name);   /* 0 if absent */
/* Decodes the string in place. */
struct hf_bytes bytes_of_hex(const char *hex);
json_t *hex_of_bytes(struct hf_bytes bytes);
void outgoing_read(const json_t *message, struct outgoing *out);
json_t *message_json(const struct hf_message *m);
json_t *id_json(struct hf_id id);
json_t *error_json(const struct hf_error *error);
/* Print one line. Takes `line`. */
void emit(json_t *line);
/* Answer a command with the error, or if there is none with `result`. Takes `result`,
 * which may be NULL. */
void answer(int64_t id, const struct hf_error *error, json_t *result);

/* ---- bundles.c ---- */

json_t *bundles_run(struct hf_client *client, const json_t *command,
                    const struct hf_send_entry *final_job, struct hf_error *error);
/* Add the bundle of a received message to its description, which is returned. */
json_t *bundles_add_part_of(json_t *message, struct hf_part_of of);

/* ---- jobs.c ---- */

json_t *jobs_status(struct hf_client *client, const json_t *command,
                    struct hf_error *error);
json_t *jobs_finished(struct hf_client *client, const json_t *command,
                      struct hf_error *error);
json_t *jobs_cancel(struct hf_client *client, const json_t *command,
                    struct hf_error *error);

/* ---- operation.c ---- */

void operation_run(struct hf_client *client, const json_t *command,
                   struct hf_error *error);

/* ---- request.c ---- */

void request_run(struct hf_client *client, const json_t *command,
                 struct hf_error *error);

/* ---- worker.c ---- */

void worker_start(struct hf_client *client, const json_t *command);
void worker_finish(const json_t *command);
/* The same for the outcomes that send `entry`. It blocks meanwhile. */
void worker_send_on(struct hf_client *client, const json_t *command,
                    const struct hf_send_entry *entry);
/* The commands result and progress. Returns a status. */
int worker_set_output(const json_t *command);
void worker_stop(void);
/* Call after each poll. Returns whether there still is a worker. */
bool worker_turn(void);

#endif
