/* pairs.h: maps of texts and numbers, as requests carry them: a queue's attributes and
 * labels, the attributes of a message. */
#ifndef HF_BROKER_GATEWAY_CODEC_PAIRS_H
#define HF_BROKER_GATEWAY_CODEC_PAIRS_H

#include "proto/arena.h"
#include "proto/pack.h"

/* All zero at first; pairs_close or pairs_drop ends it. */
struct pairs {
    struct op_buffer bytes;
    uint32_t count;
};

void pairs_text(struct pairs *p, const char *name, struct slice text);
void pairs_number(struct pairs *p, const char *name, int64_t number);
void pairs_flag(struct pairs *p, const char *name, bool flag);
/* An attribute's default; no label. */
void pairs_nil(struct pairs *p, const char *name);
void pairs_drop(struct pairs *p);

/* The map, in the arena. No data: there are no pairs, or no memory: then *failed is set. */
struct slice pairs_close(struct pairs *p, struct arena *arena, bool *failed);

/* A change of a queue needs its attributes, even if it concerns none. */
#define PAIRS_NONE slice_of("\x80", 1)

/* Find a value. False: the map has none of this name. */
bool pairs_find(struct slice map, const char *name, struct pack_scalar *out);
/* Is the value of this name that text? */
bool pairs_has_text(struct slice map, const char *name, const char *text);
/* A whole number; 0 if there is none. */
int64_t pairs_find_number(struct slice map, const char *name);

#endif
