/* push_url.h: the syntax of a push target's URL.
 *
 * The state machine checks it, so the check cannot depend on a library's version, and a
 * stricter check needs a new cluster level. It accepts only plain URLs that all parsers read
 * alike. A gateway parses the URL again and decides whether it may connect. */
#ifndef HF_PROTO_PUSH_URL_H
#define HF_PROTO_PUSH_URL_H

#include "proto/slice.h"

/* NULL if the URL is valid. Otherwise a sentence with the cause, which does not quote it. */
const char *push_url_problem(struct slice url);

/* The length without the query. A query may hold a secret, so logs get only this part. */
size_t push_url_public_len(struct slice url);

/* The length of a text up to the end of the host and port of its first URL, or else all of it. */
size_t push_url_origin_len(struct slice text);

#endif
