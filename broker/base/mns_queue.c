/* mns_queue.c: see mns_queue.h. */
#include "broker/base/mns_queue.h"

#include "proto/secret.h"

#include <string.h>

#define MARK       ":.http."
#define MARK_LEN   (sizeof MARK - 1)
#define HASH_BYTES 12u
#define HASH_LEN   (1 + 2 * HASH_BYTES) /* with its dot */
/* A shortened topic has one more byte than this, so it never equals a complete one. */
#define TOPIC_WHOLE (LIMIT_QUEUE_NAME - MARK_LEN - HASH_LEN - 1)

/* Both return the end of what they wrote. */
static char *put(char *at, const void *bytes, size_t len)
{
    return len > 0 ? (char *)memcpy(at, bytes, len) + len : at;
}

static char *put_hash(char *at, struct slice name)
{
    uint8_t hash[SECRET_HASH_BYTES];

    secret_hash(name, hash);
    *at = '.';
    (void)encoding_to_hex(slice_of(hash, HASH_BYTES), at + 1);
    return at + HASH_LEN;
}

struct slice mns_queue_name(struct slice topic, struct slice subscription,
                            char out[MNS_QUEUE_BYTES])
{
    char *at = topic.len <= TOPIC_WHOLE
                   ? put(out, topic.data, topic.len)
                   : put_hash(put(out, topic.data, TOPIC_WHOLE + 1 - HASH_LEN), topic);

    at = put(at, MARK, MARK_LEN);
    at = (size_t)(at - out) + subscription.len <= LIMIT_QUEUE_NAME
             ? put(at, subscription.data, subscription.len)
             : put_hash(at, subscription);
    *at = '\0';
    return slice_text(out);
}

uint32_t mns_queue_prefix_len(struct slice name)
{
    const uint8_t *colon = name.len > 0 ? memrchr(name.data, ':', name.len) : NULL;
    const size_t len = colon != NULL ? (size_t)(colon - name.data) + MARK_LEN : 0;

    return colon != NULL && len < name.len && memcmp(colon, MARK, MARK_LEN) == 0
               ? (uint32_t)len
               : 0;
}
