/* keeper.c: keeps leases alive while somebody works on their messages. */
#include "proto/client/keeper.h"

#include "proto/check.h"

#include <string.h>

bool keeper_init(struct keeper *k, const struct keeper_options *options)
{
    memset(k, 0, sizeof *k);
    k->options = *options;
    return options->min_life_ms > 0 && options->interval_ms > 0 &&
           options->give_up_after_ms > 0 &&
           options->visibility_ms > options->interval_ms + options->min_life_ms;
}

void keeper_options_for(struct keeper_options *o, int64_t lease_ms,
                        int64_t give_up_after_ms)
{
    o->visibility_ms = lease_ms;
    o->interval_ms = lease_ms / 3 > 1 ? lease_ms / 3 : 1;
    o->min_life_ms = lease_ms / 6 > 1 ? lease_ms / 6 : 1;
    o->give_up_after_ms = give_up_after_ms;
}

static void renew_at(const struct keeper *k, struct keeper_lease *l, int64_t at_ms)
{
    bool given_up =
        l->begun_ms != INT64_MAX && at_ms - l->begun_ms >= k->options.give_up_after_ms;

    l->renew_at_ms = given_up ? INT64_MAX : at_ms;
}

static void schedule(const struct keeper *k, struct keeper_lease *l, int64_t now_ms)
{
    int64_t at_ms = l->deadline_ms - k->options.interval_ms - k->options.min_life_ms;

    renew_at(k, l, at_ms > now_ms ? at_ms : now_ms);
}

bool keeper_add(struct keeper *k, struct keeper_lease *l, int64_t deadline_ms,
                int64_t now_ms)
{
    CHECK(!l->kept);
    if (deadline_ms - now_ms < k->options.min_life_ms) {
        return false;
    }
    memset(l, 0, sizeof *l);
    l->begun_ms = now_ms;
    l->deadline_ms = deadline_ms;
    l->early_ms = INT64_MAX;
    l->kept = true;
    schedule(k, l, now_ms);
    l->prev = k->last;
    if (k->last != NULL) {
        k->last->next = l;
    } else {
        k->first = l;
    }
    k->last = l;
    k->count++;
    return true;
}

void keeper_wait(struct keeper *k, struct keeper_lease *l, int64_t now_ms)
{
    CHECK(l->kept);
    l->begun_ms = INT64_MAX;
    schedule(k, l, now_ms);
}

bool keeper_begin(struct keeper *k, struct keeper_lease *l, int64_t now_ms)
{
    if (!l->kept || l->deadline_ms - now_ms < k->options.min_life_ms) {
        return false;
    }
    l->begun_ms = now_ms;
    schedule(k, l, now_ms);
    return true;
}

void keeper_hurry(struct keeper_lease *l, int64_t at_ms)
{
    l->early_ms = at_ms < l->early_ms ? at_ms : l->early_ms;
}

static int64_t due_ms_of(const struct keeper_lease *l)
{
    return l->early_ms < l->renew_at_ms ? l->early_ms : l->renew_at_ms;
}

void keeper_remove(struct keeper *k, struct keeper_lease *l)
{
    if (!l->kept) {
        return;
    }
    if (l->prev != NULL) {
        l->prev->next = l->next;
    } else {
        k->first = l->next;
    }
    if (l->next != NULL) {
        l->next->prev = l->prev;
    } else {
        k->last = l->prev;
    }
    l->prev = NULL;
    l->next = NULL;
    l->kept = false;
    l->out = false;
    k->count--;
}

int64_t keeper_due_ms(const struct keeper *k)
{
    const struct keeper_lease *l;
    int64_t due_ms = INT64_MAX;

    for (l = k->first; l != NULL; l = l->next) {
        if (!l->out && due_ms_of(l) < due_ms) {
            due_ms = due_ms_of(l);
        }
    }
    return due_ms;
}

size_t keeper_take(struct keeper *k, int64_t now_ms, struct keeper_lease **out,
                   size_t capacity)
{
    struct keeper_lease *l;
    size_t count = 0;

    for (l = k->first; l != NULL && count < capacity; l = l->next) {
        if (l->out || due_ms_of(l) > now_ms) {
            continue;
        }
        l->out = true;
        l->early_ms = INT64_MAX;
        out[count++] = l;
    }
    return count;
}

void keeper_renewed(struct keeper *k, struct keeper_lease *l, int64_t deadline_ms,
                    int64_t now_ms)
{
    if (!l->kept) {
        return; /* the work ended while the extension was on its way */
    }
    l->out = false;
    l->deadline_ms = deadline_ms;
    schedule(k, l, now_ms);
    /* A lease that was cut short does not make the keeper ask in a circle. */
    if (l->renew_at_ms < now_ms + k->options.interval_ms / 10) {
        keeper_retry(k, l, now_ms);
    }
}

void keeper_retry(struct keeper *k, struct keeper_lease *l, int64_t now_ms)
{
    int64_t pause_ms = k->options.interval_ms / 10;

    if (!l->kept) {
        return;
    }
    l->out = false;
    renew_at(k, l, now_ms + (pause_ms > 0 ? pause_ms : 1));
}

void keeper_end(struct keeper *k, struct keeper_lease *l)
{
    (void)k;
    if (l->kept) {
        l->out = false;
        l->renew_at_ms = INT64_MAX;
    }
}

static struct keeper_lease *next_to_end(const struct keeper *k)
{
    struct keeper_lease *best = NULL;

    for (struct keeper_lease *l = k->first; l != NULL; l = l->next) {
        if (l->renew_at_ms == INT64_MAX && !l->out &&
            (best == NULL || l->deadline_ms < best->deadline_ms)) {
            best = l;
        }
    }
    return best;
}

int64_t keeper_lost_ms(const struct keeper *k)
{
    const struct keeper_lease *l = next_to_end(k);

    return l != NULL ? l->deadline_ms : INT64_MAX;
}

struct keeper_lease *keeper_take_lost(struct keeper *k, int64_t now_ms)
{
    struct keeper_lease *l = next_to_end(k);

    if (l == NULL || l->deadline_ms > now_ms) {
        return NULL;
    }
    keeper_remove(k, l);
    return l;
}
