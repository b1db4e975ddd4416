/* consequences.c: see consequences.h. */
#include "broker/daemon/archive/consequences.h"

#include "broker/daemon/archive/replay.h"

#include <inttypes.h>
#include <stdio.h>

struct search {
    struct consequences *found;
    struct machine *machine;
};

static bool has_users(struct machine *m)
{
    struct op_reply reply;
    struct arena arena;
    bool any;

    arena_init(&arena, REPLAY_ARENA_BYTES);
    any = replay_read(
              m, &(struct op_request){.op = OP_USER_LIST, .user_list = {.limit = 1}},
              &arena, &reply) == HF_OK &&
          reply.user_list.count > 0;
    arena_done(&arena);
    return any;
}

static bool has_token(struct machine *m, struct slice user, struct slice name)
{
    struct op_request list = {.op = OP_TOKEN_LIST,
                              .token_list = {.user = user, .limit = LIMIT_LIST}};
    struct op_reply reply;
    struct arena arena;
    bool found = false;
    bool more = true;

    arena_init(&arena, REPLAY_ARENA_BYTES);
    while (!found && more && replay_read(m, &list, &arena, &reply) == HF_OK) {
        for (uint32_t i = 0; i < reply.token_list.count; i++) {
            list.token_list.after = reply.token_list.tokens[i].name;
            found |= slice_equal(list.token_list.after, name);
        }
        more = reply.token_list.more;
    }
    arena_done(&arena);
    return found;
}

/* The keys of `revived` are "USER" and "USER TOKEN". */
static void note_removal(void *ctx, const struct replay_command *c)
{
    struct search *s = ctx;
    bool of_token = c->request.op == OP_TOKEN_REVOKE;
    struct slice user =
        of_token ? c->request.token_revoke.user : c->request.user_remove.user;
    struct slice token = of_token ? c->request.token_revoke.name : slice_text("");
    struct machine_user unused;
    char key[2 * LIMIT_USER + 2];

    if (machine_find_user(s->machine, user, &unused) &&
        (!of_token || has_token(s->machine, user, token))) {
        (void)snprintf(key, sizeof key, "%.*s%s%.*s", (int)user.len,
                       (const char *)user.data, of_token ? " " : "", (int)token.len,
                       (const char *)token.data);
        json_object_set_new(s->found->revived, key, json_true());
    }
}

static int visit_later(void *filter, const struct archive_record *record)
{
    const struct search *s = ((const struct replay_filter *)filter)->ctx;

    return record->index > machine_applied(s->machine)
               ? replay_filter_visit(filter, record)
               : HF_OK;
}

static void find_revived(struct consequences *c, struct machine *m,
                         const struct archive_catalog *archive)
{
    struct archive_error ignored;
    struct search search = {c, m};
    struct replay_filter filter = {
        {OP_USER_REMOVE, OP_TOKEN_REVOKE}, note_removal, &search, &ignored};
    uint64_t last = machine_applied(m);

    c->revived = json_object();
    for (size_t i = 0; i < archive->log_count && c->has_users; i++) {
        const struct archive_file *f = &archive->logs[i];

        if (f->end.index > machine_applied(m)) {
            c->revived_in_part |=
                archive_read_log(
                    archive, f,
                    &(struct archive_reading){.visit = visit_later, .ctx = &filter},
                    &ignored) != HF_OK ||
                f->first > last + 1;
            last = f->end.index;
        }
    }
}

int consequences_find(struct consequences *c, struct machine *m,
                      const struct archive_catalog *archive, char *why, size_t size)
{
    int64_t now_ms = clock_wall_ms() + date_offset_ms(m);
    int rc;

    c->has_users = has_users(m);
    if (archive != NULL) {
        find_revived(c, m, archive);
    }
    if (c->paused) {
        machine_pause_deliveries(m, slice_text(CONSEQUENCES_PAUSE_REASON));
    }
    rc = machine_outlook(
        m, now_ms > machine_cluster_ms(m) ? now_ms : machine_cluster_ms(m),
        &c->outlook);
    if (rc != HF_OK) {
        (void)snprintf(why, size,
                       "the new state cannot be read or written: %s: check the disk",
                       status_text(rc));
    }
    c->known = rc == HF_OK;
    return rc;
}

static void print_credentials(const struct consequences *c)
{
    const char *key;
    json_t *value;

    json_object_foreach(c->revived, key, value)
    {
        printf(
            strchr(key, ' ') != NULL
                ? "  - A revoked token is valid again: holdfast user revoke-token %s\n"
                : "  - A removed user is back: holdfast user delete %s\n",
            key);
    }
    printf("  - Passwords, tokens and permissions are those of that time. Repeat every "
           "later change%s.\n",
           c->revived_in_part
               ? ";\n    a gap or a bad file may hide removals from the list above"
               : "");
}

void consequences_print(const struct consequences *c)
{
    const struct machine_outlook *o = &c->outlook;

    if (!c->known) {
        return;
    }
    printf("\nQueues: %" PRIu64 ". Messages: %" PRIu64
           ". If a node starts on this state now:\n"
           "  - Scheduled messages that are due at once: %" PRIu64 "\n"
           "  - Messages that have expired, and will not be delivered: %" PRIu64 "\n"
           "  - Leased messages, which may be delivered again: %" PRIu64 "\n",
           o->queues, o->messages, o->due, o->expired, o->leased);
    if (c->paused) {
        printf("  - Nothing is delivered or pushed until you run 'holdfast queue "
               "resume QUEUE'.\n");
    } else if (o->push_targets > 0) {
        printf("  - Push targets that a gateway will call: %" PRIu64
               ". For a rehearsal, use --paused.\n",
               o->push_targets);
    }
    if (c->has_users) {
        print_credentials(c);
    }
}

void consequences_add_json(const struct consequences *c, json_t *object)
{
    const struct machine_outlook *o = &c->outlook;
    json_t *revived;
    const char *key;
    json_t *value;

    if (!c->known) {
        return;
    }
    revived = c->revived != NULL ? json_array() : NULL;
    json_object_foreach(c->revived, key, value)
    {
        const char *space = strchr(key, ' ');

        json_array_append_new(revived,
                              json_pack("{s:s%, s:s*}", "user", key, strcspn(key, " "),
                                        "token", space != NULL ? space + 1 : NULL));
    }
    json_object_update_new(
        object,
        json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:b, s:o*}", "queues",
                  (json_int_t)o->queues, "messages", (json_int_t)o->messages, "due",
                  (json_int_t)o->due, "expired", (json_int_t)o->expired, "leased",
                  (json_int_t)o->leased, "push_targets", (json_int_t)o->push_targets,
                  "paused", c->paused, "revived", revived));
}

void consequences_done(struct consequences *c)
{
    json_decref(c->revived);
}
