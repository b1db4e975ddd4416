/* requests.h: collect ranges for preloads, and remember which ones were requested lately.
 *
 * Each preload has a ticket, counted from 1. New ranges go into the open preload, until the owner
 * takes it and runs it. A range that was requested lately is not requested again. The page cache
 * may have lost it after a while, so that memory lasts for two epochs. An epoch ends after a
 * second, or sooner when much was requested in it. */
#ifndef HF_RAFTLOG_PRELOAD_REQUESTS_H
#define HF_RAFTLOG_PRELOAD_REQUESTS_H

#include "raftlog/store/preload.h"

/* A zeroed struct has requested nothing. */
struct preload_requests {
    struct preload *open;
    uint64_t taken;  /* The ticket of the last preload that was taken. */
    uint64_t loaded; /* The preloads up to this ticket have ended. */
    struct requested_range *recent;
    uint16_t epoch;
    int64_t epoch_began_ms;
    uint32_t epoch_ranges;
    uint64_t epoch_bytes;
    int64_t ids_examined; /* So far, including those that needed no request. */
};

/* Request a range of about `bytes`, unless that was done lately. Returns the ticket of its preload,
 * or 0 if no more can be requested now. */
uint64_t requests_add(struct preload_requests *r, struct store *s,
                      const struct preload_range *range, uint64_t bytes);
/* The records of this range are about to be written, so for two epochs they need no preload. */
void requests_skip(struct preload_requests *r, const struct preload_range *range);
/* Remember a range for another two epochs. */
void requests_renew(struct preload_requests *r, const struct preload_range *range);
/* Gives the open preload, whose ticket is then `taken`; NULL if there is none. */
struct preload *requests_take(struct preload_requests *r);

void requests_tick(struct preload_requests *r, int64_t now_ms);

static inline bool requests_is_recent(const struct preload_requests *r, uint16_t epoch)
{
    return (uint16_t)(r->epoch - epoch) < 2;
}

void requests_done(struct preload_requests *r);

#endif
