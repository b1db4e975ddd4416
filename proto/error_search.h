/* error_search.h: find a part of an error, outside its stack trace.
 *
 * The frames and source lines of a trace are about the program, and not about this failure: a line
 * such as `if status in (404, 429):` is in the traces of both errors. Commands select by this
 * search, so a change needs a cluster level. */
#ifndef HF_PROTO_ERROR_SEARCH_H
#define HF_PROTO_ERROR_SEARCH_H

#include "proto/slice.h"

/* Whether `part` occurs in the lines of `text` that belong to no trace of Python, Java, JavaScript
 * or Go. It may span several such lines. An empty part occurs nowhere. */
bool error_search_finds(struct slice text, struct slice part);

#endif
