/* json_memory.h: use jansson safely when memory is short.
 *
 * jansson leaves out a member for which it has no memory, and a value may be built in many
 * places. So failed allocations are counted, and a caller compares the count before and after.
 *
 * jansson 2.14 also ignores a failure to grow the buffer of its lexer, and then overruns that
 * buffer or aborts. So its parser must never see an allocation fail. */
#ifndef HF_BROKER_MESSAGE_JSON_MEMORY_H
#define HF_BROKER_MESSAGE_JSON_MEMORY_H

#include <jansson.h>
#include <stdint.h>

/* Call once, before any JSON value exists. `allocate` is malloc, except in tests. */
void json_memory_watch(void *(*allocate)(size_t bytes));
/* How many allocations have failed so far, on all threads. */
uint64_t json_memory_failures(void);
/* For a value that is left out because an allocation outside of jansson has failed. */
void json_memory_count_failure(void);
/* Use this in place of json_loadb. After json_memory_watch, a failed allocation makes it return
 * NULL with error->line at -1. `error` may be NULL. */
json_t *json_memory_load(const char *text, size_t len, size_t flags,
                         json_error_t *error);

#endif
