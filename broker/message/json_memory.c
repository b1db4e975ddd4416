/* json_memory.c: see json_memory.h.
 *
 * When an allocation fails during a parse, the allocator jumps out of the parser, which holds
 * nothing but memory. Each block is recorded, and none is freed before the parse ends. After a
 * jump all blocks are freed, and otherwise those that the parser has discarded. */
#include "broker/message/json_memory.h"

#include "proto/buffer.h"

#include <setjmp.h>
#include <stdlib.h>
#include <string.h>

struct parse {
    jmp_buf out_of_memory;
    struct op_buffer allocated, discarded; /* arrays of pointers */
};

/* jansson's allocator has no context. */
static void *(*allocator)(size_t bytes);
static _Atomic uint64_t failures;
static _Thread_local struct parse *parsing;

void json_memory_count_failure(void)
{
    failures++;
    if (parsing != NULL) {
        longjmp(parsing->out_of_memory, 1);
    }
}

static bool record(struct op_buffer *blocks, void *block)
{
    op_buffer_append(blocks, (const void *)&block, sizeof block);
    return !blocks->failed;
}

static void *allocate_block(size_t bytes)
{
    void *block = allocator(bytes);

    if (block == NULL || (parsing != NULL && !record(&parsing->allocated, block))) {
        free(block);
        json_memory_count_failure();
        return NULL;
    }
    return block;
}

static void free_block(void *block)
{
    if (parsing == NULL) {
        free(block);
    } else if (!record(&parsing->discarded, block)) {
        json_memory_count_failure();
    }
}

static void free_blocks(const struct op_buffer *blocks)
{
    for (size_t at = 0; at < blocks->len; at += sizeof(void *)) {
        void *block;

        memcpy((void *)&block, blocks->data + at, sizeof block);
        free(block);
    }
}

void json_memory_watch(void *(*allocate)(size_t bytes))
{
    allocator = allocate;
    json_set_alloc_funcs(allocate_block, free_block);
}

uint64_t json_memory_failures(void)
{
    return failures;
}

/* The parse belongs to the caller, because a jump leaves changed local variables undefined. */
static json_t *load(const char *text, size_t len, size_t flags, json_error_t *error)
{
    if (setjmp(parsing->out_of_memory) == 0) {
        json_t *json = json_loadb(text, len, flags, error);

        free_blocks(&parsing->discarded);
        return json;
    }
    free_blocks(&parsing->allocated);
    if (error != NULL) {
        *error = (json_error_t){.line = -1, .column = -1, .text = "out of memory"};
    }
    return NULL;
}

json_t *json_memory_load(const char *text, size_t len, size_t flags,
                         json_error_t *error)
{
    struct parse parse = {0};
    json_t *json;

    parsing = &parse;
    json = load(text, len, flags, error);
    parsing = NULL;
    op_buffer_done(&parse.allocated);
    op_buffer_done(&parse.discarded);
    return json;
}
