/* numbers.h: what the HTTP API adds to the numbers of a response.
 *
 * The wire form leaves out a number that is 0. A response has every count (FIELD_IN_JSON),
 * and beside each state or reason its name: {"state": 3, "state_name": "scheduled"}. */
#ifndef HF_BROKER_JSON_NUMBERS_H
#define HF_BROKER_JSON_NUMBERS_H

#include "proto/field.h"

#include <jansson.h>

/* Add them to the JSON object of one record. Within a batch, the result of an ack stays {}.
 * `alone`: the record is a route's whole response. */
void api_complete_numbers(json_t *object, const struct record *record, bool alone);

/* What follows the field's name in the name of its companion: "_name", or "_names" for a
 * sum. NULL: it has none. */
const char *api_name_suffix(const struct field *f);

/* Gives an array of the non-empty names in "a|b|c". */
json_t *api_split_names(const char *names);

#endif
