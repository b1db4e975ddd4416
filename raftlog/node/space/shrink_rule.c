/* shrink_rule.c: see shrink_rule.h. */
#include "raftlog/node/space/shrink_rule.h"

#include "raftlog/store/scale.h"

#define GAIN_BYTES        SCALED(32ull << 20)
#define SCARCE_GAIN_BYTES SCALED(4ull << 20)

uint64_t shrink_copy_bytes(uint64_t live_bytes)
{
    return live_bytes + live_bytes / 2 + SCARCE_GAIN_BYTES;
}

static bool is_worthwhile(const struct shrink_facts *f)
{
    uint64_t parts = f->scarce ? 2 : 4;
    uint64_t gain_bytes = f->scarce ? SCARCE_GAIN_BYTES : GAIN_BYTES;

    return f->live_bytes <= f->file_bytes / parts &&
           f->file_bytes - f->live_bytes >= gain_bytes &&
           shrink_copy_bytes(f->live_bytes) <= f->spare_bytes;
}

static bool is_draining(const struct shrink_rule *rule, const struct shrink_facts *f)
{
    return f->live_bytes + f->live_bytes / 4 + SCARCE_GAIN_BYTES <
           rule->wanted_live_bytes;
}

static bool is_paused(const struct shrink_rule *rule, const struct shrink_facts *f)
{
    return rule->has_ended && f->file_bytes / 2 >= rule->ended_file_bytes &&
           f->now_ms - rule->ended_ms <
               (f->scarce ? SHRINK_SCARCE_PAUSE_MS : SHRINK_PAUSE_MS);
}

bool shrink_is_due(struct shrink_rule *rule, const struct shrink_facts *facts)
{
    if (!is_worthwhile(facts)) {
        rule->wanted = false;
        return false;
    }
    if (!rule->wanted || is_draining(rule, facts)) {
        rule->wanted = true;
        rule->wanted_ms = facts->now_ms;
        rule->wanted_live_bytes = facts->live_bytes;
    }
    if (facts->now_ms - rule->wanted_ms < SHRINK_SETTLE_MS || is_paused(rule, facts) ||
        (facts->other_shrinks && !facts->scarce)) {
        rule->turn_ms = facts->now_ms;
        return false;
    }
    return facts->scarce ||
           facts->now_ms - rule->turn_ms >= (int64_t)facts->rank * SHRINK_TURN_MS;
}

void shrink_has_ended(struct shrink_rule *rule, int64_t now_ms, uint64_t file_bytes)
{
    *rule = (struct shrink_rule){
        .has_ended = true, .ended_ms = now_ms, .ended_file_bytes = file_bytes};
}
