/* status.h: every way an operation can end, in one list.
 *
 * A function that can fail returns 0 (HF_OK) or one of these codes; all are negative. On the wire a status
 * travels as the positive number (wire = -code). Numbers are never reused.
 *
 * Classes tell a client what to do:
 *   OK         done.
 *   RETRIABLE  nothing happened; the same request may succeed later (backoff, retry_after_ms).
 *   REDIRECT   nothing happened; ask the node named by the leader hint at once.
 *   CLIENT     nothing happened; the request has to change before it can succeed.
 *   UNKNOWN    it may or may not have happened: safe to repeat for numbered sends, acks and extends.
 *   FATAL      this node or this connection cannot go on. */
#ifndef HF_PROTO_STATUS_H
#define HF_PROTO_STATUS_H

#include "proto/status.gen.h"

enum status_class {
    STATUS_CLASS_OK,
    STATUS_CLASS_RETRIABLE,
    STATUS_CLASS_REDIRECT,
    STATUS_CLASS_CLIENT,
    STATUS_CLASS_UNKNOWN,
    STATUS_CLASS_FATAL
};

/* STATUS_MAP, generated from proto/spec, lists X(code, value, name, class, text). */
enum status_code {
#define X(code, wire, name, class, text) code = wire,
    STATUS_MAP(X)
#undef X
};

/* The printable name ("QueueNotFound"), or "Unknown" for a number that is not in the list. */
const char *status_name(int code);

/* One plain sentence without a full stop. */
const char *status_text(int code);

enum status_class status_class(int code);

/* The code for a positive number from the wire; HF_E_INTERNAL for one that this version does not know. */
int status_from_wire(unsigned wire);

#endif
