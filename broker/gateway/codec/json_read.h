/* json_read.h: the JSON of a request, as jansson's values.
 *
 * jansson's parser makes several calls for each byte. So yajl reads the usual request, and
 * jansson reads every text that yajl refuses or could read in another way. Values and errors
 * are therefore always jansson's; tests/fuzz/fuzz_json.c compares the two. */
#ifndef HF_BROKER_GATEWAY_CODEC_JSON_READ_H
#define HF_BROKER_GATEWAY_CODEC_JSON_READ_H

#include "proto/slice.h"

#include <jansson.h>

/* As json_loadb with JSON_ALLOW_NUL and `flags`, which is 0 or JSON_REJECT_DUPLICATES. Gives
 * the value; or NULL, and then *error says why. */
json_t *json_read(struct slice text, size_t flags, json_error_t *error);

#endif
