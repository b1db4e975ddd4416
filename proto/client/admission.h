/* admission.h: decide whether a send can still be confirmed in time.
 *
 * All clients follow one rule: see "Overload" in docs/clients/README.md, and docs/decisions.md. */
#ifndef HF_PROTO_CLIENT_ADMISSION_H
#define HF_PROTO_CLIENT_ADMISSION_H

#include <stdbool.h>
#include <stdint.h>

struct admission {
    uint32_t open;         /* Sends that are written and not answered. */
    int64_t busy_since_ms; /* Since when there have been any. */
    int64_t
        response_ms; /* Of the last confirmed send; 0 if this leader has confirmed none. */
    uint32_t response_open; /* `open` when that send was written. */
    int64_t reject_from_ms;
    int64_t overloaded_until_ms;
};

/* Returns 0 if the send may be written, and otherwise the time that it would need. */
int64_t admission_check(struct admission *a, int64_t now_ms, int64_t began_ms,
                        int64_t deadline_ms);
/* A send is written. Returns the new `open`. */
uint32_t admission_enter(struct admission *a, int64_t now_ms);
/* A send that was written at this `open` was confirmed, or has timed out. */
void admission_measure(struct admission *a, uint32_t open, int64_t took_ms,
                       bool confirmed);

#endif
