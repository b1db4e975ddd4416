/* replay.c: a log of random commands, made by one version and applied by another.
 *
 *     replay draw SEED COMMANDS LEVEL FILE   run an episode of test_model; keep its log
 *                                            until the cluster level goes above LEVEL
 *     replay apply FILE                      print the digest after every 64th entry
 *
 * This file is also compiled in the source tree of each release, so it uses only what all
 * of them have. */
#include "proto/check.h"
#include "tests/lib/rig.h"
#include "tests/machine/episode.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EVERY     64u
#define ENTRY_MAX (64u << 20)

/* The level that a command raises the cluster to, or 0. Release 0.1.0 has no levels. */
static uint32_t level_of(const struct command *c)
{
    uint32_t level = 0;

#ifdef COMMAND_LEVEL
    if (c->type == COMMAND_LEVEL) {
        CHECK(command_unpack_level(c->body, &level) == HF_OK);
    }
#endif
    return level;
}

enum verdict { KEPT, LEFT_OUT, THE_END };

/* A leader logs only what it has decoded; an episode tries its machine with more. */
static enum verdict judge(struct slice entry, uint32_t level_max, uint32_t *level,
                          struct arena *arena)
{
    struct op_request request = {.op = OP_NOOP};
    struct entry_reader reader;
    struct op_error error;
    struct command c;

    CHECK(entry_open(entry, &reader) == HF_OK);
    while (reader.count > 0) {
        CHECK(entry_next(&reader, &c) == HF_OK);
        *level = level_of(&c) > *level ? level_of(&c) : *level;
        if (*level > level_max) {
            return THE_END;
        }
        if (op_name(c.type) != NULL &&
            op_decode_fields(c.body, (enum op_code)c.type, arena, &request, &error) !=
                HF_OK) {
            return LEFT_OUT;
        }
        /* A leader logs a first time from level 2 on; 0.1.0 does not decode it. */
        if (*level < 2 && c.type == OP_RECUR_SET &&
            request.recur_set.template->deliver_at.set) {
            return LEFT_OUT;
        }
    }
    return KEPT;
}

static void keep(struct slice log, uint32_t level_max, FILE *f)
{
    enum verdict verdict = KEPT;
    struct arena arena;
    uint32_t level = 1;
    uint32_t len;

    arena_init(&arena, ENTRY_MAX);
    for (size_t at = 0; at < log.len && verdict != THE_END; at += sizeof len + len) {
        const uint8_t *entry = log.data + at + sizeof len;

        memcpy(&len, log.data + at, sizeof len);
        verdict = judge(slice_of(entry, len), level_max, &level, &arena);
        if (verdict == KEPT) {
            CHECK(fwrite(&len, sizeof len, 1, f) == 1);
            CHECK(fwrite(entry, 1, len, f) == len);
        }
        arena_reset(&arena);
    }
    arena_done(&arena);
}

static int draw(uint64_t seed, uint64_t commands, uint32_t level_max, FILE *f)
{
    struct episode *e = episode_open();

    for (uint64_t i = 0; i < commands; i++) {
        if (!episode_step(e, seed * 0x9e3779b97f4a7c15ull + i)) {
            fprintf(stderr, "replay: command %" PRIu64 ": %s\n", i, episode_why(e));
            return 1;
        }
    }
    keep(episode_log(e), level_max, f);
    episode_close(e);
    return 0;
}

static int apply(FILE *f)
{
    uint8_t *entry = malloc(ENTRY_MAX);
    struct rig r;
    uint32_t len;
    int rc = HF_OK;

    CHECK(entry != NULL);
#ifdef rig_test_at /* Before release 0.10.0, every rig opened at level 1. */
    rig_open_at(&r, LEVEL_LOWEST);
#else
    rig_open(&r);
#endif
    while (rc == HF_OK && fread(&len, sizeof len, 1, f) == 1) {
        CHECK(len <= ENTRY_MAX);
        CHECK(fread(entry, 1, len, f) == len);
        rc = machine_apply(r.machine, ++r.index, 1, slice_of(entry, len), NULL, NULL);
        if (r.index % EVERY == 0 && rc == HF_OK) {
            printf("%" PRIu64 " %016" PRIx64 "\n", r.index, rig_digest(&r));
        }
        if (rc == HF_OK && machine_applied(r.machine) % 97 == 0) {
            rc = machine_commit(r.machine);
        }
    }
    printf("%" PRIu64 " status %d\n", r.index, rc);
    rig_done(&r);
    free(entry);
    return rc == HF_OK ? 0 : 1;
}

int main(int argc, char **argv)
{
    bool draws = argc == 6 && strcmp(argv[1], "draw") == 0;
    FILE *f;
    int rc;

    if (!draws && (argc != 3 || strcmp(argv[1], "apply") != 0)) {
        fprintf(stderr,
                "usage: replay draw SEED COMMANDS LEVEL FILE | replay apply FILE\n");
        return 2;
    }
    f = fopen(argv[argc - 1], draws ? "w" : "r");
    if (f == NULL) {
        perror(argv[argc - 1]);
        return 2;
    }
    rc = draws ? draw(strtoull(argv[2], NULL, 10), strtoull(argv[3], NULL, 10),
                      (uint32_t)strtoul(argv[4], NULL, 10), f)
               : apply(f);
    return fclose(f) != 0 ? 2 : rc;
}
