/* source.h: a JSON file that a person edits, with the line of each value. */
#ifndef HF_BROKER_DEFINITIONS_SOURCE_H
#define HF_BROKER_DEFINITIONS_SOURCE_H

#include "proto/buffer.h"

#include <jansson.h>

struct source {
    struct op_buffer text; /* with LF line ends, and a zero after its length */
    json_t *root;
    unsigned error_line; /* 0: the error is about the whole file */
    char error[320];
};

/* Read and parse a file. False: `error` says why. Call source_done in either case.
 * `values_max` limits its JSON values; 0 is no limit. */
bool source_read(struct source *s, FILE *in, size_t values_max);
void source_done(struct source *s);

/* The line of the member `key` of an object in the tree. If `key` is NULL or missing, the
 * line on which the object or array begins. Scans the text, so it is for errors only. */
unsigned source_line(const struct source *s, const json_t *container, const char *key);

#endif
