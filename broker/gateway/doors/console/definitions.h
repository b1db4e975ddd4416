/* definitions.h: export and import a file of definitions, with the permissions of `login`. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_DEFINITIONS_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_DEFINITIONS_H

#include "broker/gateway/call/worker.h"

/* {"prefix": "shop/", "users": true}, both optional -> {"file": TEXT} */
void console_export(struct call *call, struct workers *workers, const char *login);
/* The file -> {"created": {"queues": 2, ...}, "warnings": [TEXT, ...]}. It creates the objects
 * that are missing and leaves the others. It goes on if the browser leaves. */
void console_import(struct call *call, struct workers *workers, const char *login);

#endif
