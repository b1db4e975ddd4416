/* test_status.c: whatever happens to a cluster, `holdfast cluster status --check` is right
 * about it, and the leader's log and metrics say the same. */
#include "tests/lib/cases.h"
#include "tests/lib/rot.h"
#include "tests/lib/situation.h"

#include <sys/stat.h>
#include <unistd.h>

static const char root_token[] = "0123456789abcdef0123456789abcdef";
static const char other_token[] = "fedcba9876543210fedcba9876543210";

static char login[160]; /* flags of the tool */
static int gone[2];     /* the nodes that the situation is about */

/* ---- what an operator does ---- */

static void nothing(struct cluster *c)
{
    (void)c;
}

/* Repeated until it is done: a node that was just started has not knocked yet. */
static void command(struct cluster *c, const char *words)
{
    int64_t end = probe_deadline();
    char line[2048];
    struct run r;

    (void)snprintf(line, sizeof line, "--cluster %s %s %s", cluster_addresses(c), login,
                   words);
    for (;;) {
        run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &r);
        if (r.exit_code == 0) {
            run_done(&r);
            return;
        }
        if (probe_mono_ms() > end) {
            cluster_show_logs(c);
            fail_msg("holdfast %s: %s%s", words, r.out, r.err);
        }
        run_done(&r);
        probe_pause(50);
    }
}

static void member(struct cluster *c, const char *what, int node)
{
    char words[64];

    (void)snprintf(words, sizeof words, "cluster %s %d", what, node);
    command(c, words);
}

/* The folder of a data disk that is taken out, and put back. */
static void take_disk(struct cluster *c, int node, bool back)
{
    char aside[4096];

    (void)snprintf(aside, sizeof aside, "%s.aside", c->node[node].data);
    if (back) {
        node_wipe(c, node);
    }
    assert_int_equal(
        rename(back ? aside : c->node[node].data, back ? c->node[node].data : aside),
        0);
}

static void start_anew(struct cluster *c, int node)
{
    node_wipe(c, node);
    node_start(c, node);
}

/* ---- three nodes ---- */

/* The console of every node says that all can be reached, not only the leader's. */
static void consoles_say_so(struct cluster *c)
{
    static char page[1 << 14];
    int64_t end = probe_deadline();

    for (int i = 1; i <= 3; i++) {
        while (probe_http(c->node[i].http_port, "/api/status", page, sizeof page) !=
                   200 ||
               strstr(page, "\"reachable\":true") == NULL ||
               strstr(page, "\"reachable\":false") != NULL) {
            assert_true(probe_mono_ms() < end);
            probe_pause(20);
        }
    }
}

static void follower_dies(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    node_kill(c, gone[0]);
}

static void it_is_back(struct cluster *c)
{
    node_start(c, gone[0]);
}

static void follower_freezes(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    node_pause(c, gone[0]);
}

static void it_thaws(struct cluster *c)
{
    node_resume(c, gone[0]);
}

static void follower_is_cut_off(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    node_isolate(c, gone[0]);
}

static void leader_is_cut_off(struct cluster *c)
{
    gone[0] = cluster_leader(c, PATIENCE_MS);
    node_isolate(c, gone[0]);
}

static void followers_are_cut_from_each_other(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    link_cut(c, gone[0], 6 - gone[0] - cluster_leader(c, PATIENCE_MS));
}

/* It is still heard, and asks for votes. */
static void follower_hears_nobody(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    for (int i = 1; i <= 3; i++) {
        if (i != gone[0]) {
            link_cut_one_way(c, i, gone[0]);
        }
    }
}

static void links_heal(struct cluster *c)
{
    link_heal_all(c);
}

static void leader_dies(struct cluster *c)
{
    gone[0] = cluster_leader(c, PATIENCE_MS);
    node_kill(c, gone[0]);
}

static void two_die(struct cluster *c)
{
    gone[0] = cluster_leader(c, PATIENCE_MS);
    gone[1] = gone[0] % 3 + 1;
    node_kill(c, gone[0]);
    node_kill(c, gone[1]);
}

static void both_are_back(struct cluster *c)
{
    node_start(c, gone[0]);
    node_start(c, gone[1]);
}

static void follower_is_emptied(struct cluster *c)
{
    follower_dies(c);
    start_anew(c, gone[0]);
}

/* It has four megabytes to learn, and hears 64 KiB at a time. */
static void fourth_learns_slowly(struct cluster *c)
{
    static char body[64 << 10];
    struct caller k;

    memset(body, 'x', sizeof body - 1);
    cluster_caller(c, &k, "status");
    assert_status(queue_create(&k, "large", ""), HF_OK);
    for (size_t sent = 0; sent < 4u << 20; sent += sizeof body) {
        assert_status(queue_text(&k, "large", body).status, HF_OK);
    }
    caller_done(&k);
    /* Slow the links first: over a fast link it can catch up before `add` returns. */
    for (int from = 1; from <= 3; from++) {
        link_delay(c, from, 4, 400);
    }
    node_start(c, 4);
    member(c, "add", 4);
}

static void fourth_is_back(struct cluster *c)
{
    node_start(c, 4);
    link_heal_all(c);
}

/* With the options of a disk that is nearly full. */
static void restart_with(struct cluster *c, int node, const char *const *flags)
{
    c->node_flags[node] = flags;
    node_kill(c, node);
    node_start(c, node);
}

static void disk_fills_up(struct cluster *c)
{
    static const char *const flags[] = {"--disk-refuse-bytes", "1TiB", NULL};

    gone[0] = cluster_follower(c);
    restart_with(c, gone[0], flags);
}

/* How often the other nodes have logged that `node` works again. The wording depends on
 * whether the leader noticed that it was down. */
static int recoveries(struct cluster *c, int node)
{
    char healthy[64];
    char room[64];
    int count = 0;

    snprintf(healthy, sizeof healthy, "node %d is healthy again", node);
    snprintf(room, sizeof room, "node %d has room on its disk again", node);
    for (int i = 1; i <= c->total; i++) {
        FILE *log = i != node ? fopen(c->node[i].log, "r") : NULL;
        char line[4096];

        while (log != NULL && fgets(line, sizeof line, log) != NULL) {
            count += strstr(line, healthy) != NULL || strstr(line, room) != NULL;
        }
        if (log != NULL) {
            fclose(log);
        }
    }
    return count;
}

static void disk_has_room(struct cluster *c)
{
    int before = recoveries(c, gone[0]);
    int64_t end;

    restart_with(c, gone[0], NULL);
    end = probe_deadline();
    while (recoveries(c, gone[0]) == before) {
        assert_true(probe_mono_ms() < end);
        probe_pause(20);
    }
}

static void fourth_dies(struct cluster *c)
{
    node_kill(c, 4);
}

static void fourth_is_removed(struct cluster *c)
{
    member(c, "remove", 4);
}

static void follower_is_removed(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    member(c, "remove", gone[0]);
}

static void it_is_added_empty(struct cluster *c)
{
    node_kill(c, gone[0]);
    start_anew(c, gone[0]);
    member(c, "add", gone[0]);
}

static void no_disk_is_mounted(struct cluster *c)
{
    for (int i = 1; i <= 3; i++) {
        node_kill(c, i);
        take_disk(c, i, false);
    }
    for (int i = 1; i <= 3; i++) {
        node_start(c, i);
    }
}

static void disks_are_mounted(struct cluster *c)
{
    for (int i = 1; i <= 3; i++) {
        node_kill(c, i);
        take_disk(c, i, true);
    }
    for (int i = 1; i <= 3; i++) {
        node_start(c, i);
    }
}

static void three_nodes(void **state)
{
    static const struct situation situations[] = {
        {"all three work", consoles_say_so, .may_fail = 1},
        {"a follower died", follower_dies, 1,
         "DEGRADED: 2 of 3 voting nodes are healthy: one more",
         .log = "does not respond", .silent = 1},
        {"it is back", it_is_back, .log = "is healthy again", .may_fail = 1},
        {"a follower is frozen", follower_freezes, 1, "DEGRADED: 2 of 3", .silent = 1},
        {"it goes on", it_thaws, .may_fail = 1},
        {"a follower is cut off from the others", follower_is_cut_off, 1,
         "does not respond to the leader", .silent = 1, .unnoticed = true},
        {"it is linked again", links_heal, .may_fail = 1},
        {"the leader is cut off from the others", leader_is_cut_off, 1,
         "DEGRADED: 2 of 3", .silent = 1, .unnoticed = true},
        {"it is linked again", links_heal, .may_fail = 1},
        {"two followers are cut off from each other", followers_are_cut_from_each_other,
         1, "cannot reach each other", .may_fail = 1, .unnoticed = true},
        {"they are linked again", links_heal, .may_fail = 1},
        {"a follower hears nobody", follower_hears_nobody, 1, "DEGRADED: 2 of 3",
         .silent = 1, .unnoticed = true},
        {"it hears the others again", links_heal, .may_fail = 1},
        {"the leader died", leader_dies, 1, "DEGRADED: 2 of 3", .silent = 1},
        {"it is back", it_is_back, .may_fail = 1},
        {"two of three died", two_die, 3,
         "NO SERVICE: 1 of 3 voting nodes are healthy, 2 are needed", .silent = 2},
        {"both are back", both_are_back, .may_fail = 1},
        {"the disk of a follower is nearly full", disk_fills_up, 1, "DISK LOW: node ",
         .log = "has no room on its disk", .may_fail = 1, .unnoticed = true},
        {"there is room again", disk_has_room, .may_fail = 1},
        {"a follower came back with an empty disk", follower_is_emptied, .may_fail = 1},
        {"a fourth node learns slowly", fourth_learns_slowly, 1, " spare ",
         .may_fail = 1},
        {"it died before it votes", fourth_dies, 1,
         "start a new machine with node-id 4", .silent = 1, .may_fail = 1},
        {"it is back and has learned", fourth_is_back, .unsaid = " spare ",
         .may_fail = 1},
        {"one of four died", fourth_dies, 1,
         "DEGRADED: 3 of 4 voting nodes are healthy: one more", .silent = 1},
        {"it was removed", fourth_is_removed, .may_fail = 1},
        {"one of three was removed", follower_is_removed, 1,
         .says = "DEGRADED: only 2 nodes vote"},
        {"it was added with an empty disk", it_is_added_empty, .may_fail = 1},
        {"no data disk is mounted", no_disk_is_mounted, 3, "mount their disks",
         .log = "will not bootstrap a cluster"},
        {"the disks are mounted", disks_are_mounted, .may_fail = 1},
    };
    const struct cluster_options o = {.relayed = true, .spares = 1};
    struct cluster *c = cluster_start(&o);

    (void)state;
    login[0] = '\0';
    situations_hold(c, login, situations, sizeof situations / sizeof situations[0]);
    cluster_agree(c);
    cluster_stop(c);
}

/* ---- with logins, and without auto-rejoin ---- */

static char root_file[64] = "/tmp/holdfast-status-XXXXXX";
static char other_file[64] = "/tmp/holdfast-status-XXXXXX";
static char user_file[64] = "/tmp/holdfast-status-XXXXXX";
static char new_address[64];

static void write_token(char *path, const char *token)
{
    int fd = mkstemp(path);

    assert_true(fd >= 0);
    assert_int_equal(write(fd, token, strlen(token)), strlen(token));
    assert_int_equal(close(fd), 0);
}

static void log_in_with(const char *file)
{
    (void)snprintf(login, sizeof login, "--token-file %s", file);
}

/* One that every node knows which has the state, and no other. */
static void user_logs_in(struct cluster *c)
{
    static char token[256];
    char line[2048];
    struct run r;

    command(c, "user create admin --no-password");
    command(c, "user grant admin * all");
    (void)snprintf(line, sizeof line, "--cluster %s %s user token admin status",
                   cluster_addresses(c), login);
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &r);
    assert_int_equal(r.exit_code, 0);
    write_token(user_file, r.out);
    (void)snprintf(token, sizeof token, "%.*s", (int)strcspn(r.out, "\n"), r.out);
    probe_set_token(token); /* The nodes' root tokens will differ. */
    run_done(&r);
    log_in_with(user_file);
}

/* From its next start on the node listens elsewhere. The others are not told. */
static void move(struct cluster *c, int node)
{
    struct cluster_node *n = &c->node[node];

    n->peer_port = probe_port();
    n->client_port = probe_port();
    n->http_port = probe_port();
    c->ports[node - 1] = n->client_port;
    (void)snprintf(new_address, sizeof new_address, "leader %d (127.0.0.1:%u)", node,
                   (unsigned)n->client_port);
}

/* Another machine takes the place of a dead one: same number, empty disk, other address. */
static void machine_is_replaced(struct cluster *c)
{
    follower_dies(c);
    move(c, gone[0]);
    start_anew(c, gone[0]);
}

static void node_moves(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    assert_int_equal(node_term(c, gone[0]), 0);
    move(c, gone[0]);
    node_start(c, gone[0]);
}

/* Without a login the empty node tells what it is, and does nothing else. */
static void stranger_asks_it(struct cluster *c)
{
    struct op_request requests[] = {
        {.op = OP_NODE_STATUS},
        {.op = OP_NODE_STATUS, .node_status = {.digest = true}},
        {.op = OP_CONNECTION_LIST},
        {.op = OP_BACKUP},
        {.op = OP_QUEUE_LIST},
        {.op = OP_USER_LIST},
        {.op = OP_QUEUE_CREATE, .queue_create = {.queue = slice_text("q")}},
        {.op = OP_MEMBER_ADD, .member_add = {.node = (uint64_t)gone[0]}},
    };
    struct answer a = {0};
    struct wire *w;

    wire_set_token(NULL);
    w = wire_open_stale(c->node[gone[0]].client_port, "stranger");
    assert_non_null(w);
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        int status = wire_call(w, &requests[i], PATIENCE_MS, &a);

        assert_true(status != HF_E_TIMEOUT && status != HF_E_CLOSED);
        assert_int_equal(status == HF_OK, i == 0);
    }
    answer_done(&a);
    wire_close(w);
    wire_set_token(root_token);
}

static void it_is_added(struct cluster *c)
{
    member(c, "add", gone[0]);
    member(c, "promote", gone[0]);
}

/* Clients that ask others are sent to its new address. */
static void it_leads(struct cluster *c)
{
    struct answer a = {0};
    int64_t end = probe_deadline();
    char address[32];
    int other = gone[0] % 3 + 1;

    (void)snprintf(address, sizeof address, "127.0.0.1:%u",
                   (unsigned)c->node[gone[0]].client_port);
    cluster_transfer(c, gone[0]);
    while (node_status(c, other, false, &a) != HF_OK ||
           !slice_equal(a.reply.node_status.leader, slice_text(address))) {
        assert_true(probe_mono_ms() < end);
        probe_pause(20);
    }
    answer_done(&a);
}

static void restart_with_token(struct cluster *c, int node, bool other)
{
    static const char *const flags[] = {"--root-token-file", other_file, NULL};

    restart_with(c, node, other ? flags : NULL);
}

static void nobody_takes_the_login(struct cluster *c)
{
    (void)c;
    log_in_with(other_file);
}

/* A follower's disk is restored from a copy, and has forgotten what it had told. */
static void disk_goes_back(struct cluster *c)
{
    struct caller k;
    char copy[4200];

    log_in_with(user_file);
    gone[0] = cluster_follower(c);
    cluster_caller(c, &k, "status");
    assert_status(queue_create(&k, "later", ""), HF_OK);
    (void)snprintf(copy, sizeof copy, "%s/copy", c->dir);
    node_pause(c, gone[0]);
    rot_copy(c->node[gone[0]].data, copy);
    node_resume(c, gone[0]);
    for (int i = 0; i < 20; i++) {
        assert_status(queue_text(&k, "later", "M").status, HF_OK);
    }
    caller_done(&k);
    cluster_agree(c); /* it has told that it holds them */
    node_kill(c, gone[0]);
    node_wipe(c, gone[0]);
    rot_copy(copy, c->node[gone[0]].data);
    node_start(c, gone[0]);
}

static void disk_is_emptied(struct cluster *c)
{
    node_kill(c, gone[0]);
    start_anew(c, gone[0]);
    member(c, "add", gone[0]);
}

/* Two nodes have a root token of their own. The third one, which takes ours, does not lead. */
static void two_refuse_the_login(struct cluster *c)
{
    int ours = cluster_leader(c, PATIENCE_MS);

    log_in_with(root_file);
    for (int i = 1; i <= 3; i++) {
        if (i != ours) {
            restart_with_token(c, i, true);
            while (!node_ready(c, i)) {
                probe_pause(20);
            }
        }
    }
    restart_with_token(c, ours, false);
}

static void all_take_it(struct cluster *c)
{
    for (int i = 1; i <= 3; i++) {
        restart_with_token(c, i, false);
    }
    (void)cluster_leader(c, PATIENCE_MS);
    log_in_with(user_file);
}

static void two_disks_are_lost(struct cluster *c)
{
    two_die(c);
    start_anew(c, gone[0]);
    start_anew(c, gone[1]);
}

static int survivor(void)
{
    return 6 - gone[0] - gone[1];
}

static void offline(struct cluster *c, int node, const char *words)
{
    char line[8192];
    struct run r;

    (void)snprintf(line, sizeof line, "%s --data %s", words, c->node[node].data);
    run_words(cluster_program("holdfastd"), line, "", 0, PATIENCE_MS, &r);
    if (r.exit_code != 0) {
        fail_msg("holdfastd %s: %s%s", line, r.out, r.err);
    }
    run_done(&r);
}

static void survivor_is_rescued(struct cluster *c)
{
    node_kill(c, survivor());
    offline(c, survivor(), "--rescue --confirm");
    node_start(c, survivor());
}

static void others_are_added(struct cluster *c)
{
    member(c, "add", gone[0]);
    member(c, "add", gone[1]);
}

/* Everything burns down but a backup, and one old disk, which nobody may start again. */
static void backup_is_restored(struct cluster *c)
{
    char words[4200];

    (void)snprintf(words, sizeof words, "cluster backup %s/backup", c->dir);
    command(c, words);
    for (int i = 1; i <= 3; i++) {
        node_kill(c, i);
    }
    node_wipe(c, 1);
    node_wipe(c, 2);
    (void)snprintf(words, sizeof words, "--restore %s/backup", c->dir);
    offline(c, 1, words);
    for (int i = 1; i <= 3; i++) {
        node_start(c, i);
    }
    member(c, "add", 2);
}

static void old_disk_is_emptied(struct cluster *c)
{
    node_kill(c, 3);
    start_anew(c, 3);
    member(c, "add", 3);
}

static void with_logins(void **state)
{
    static const struct situation situations[] = {
        {"all three take the login", user_logs_in, .unsaid = "refuses", .may_fail = 1},
        {"a machine was replaced by one at another address", machine_is_replaced, 1,
         "if auto-rejoin is off, run 'holdfast cluster add", "unreachable",
         "has an empty disk: run 'holdfast cluster add", .silent = 1},
        {"a stranger asks it", stranger_asks_it, 1, "DEGRADED: 2 of 3", .silent = 1},
        {"it was added", it_is_added, .may_fail = 1},
        {"it leads", it_leads, .says = new_address, .may_fail = 1},
        {"another node moved with its disk", node_moves,
         .says = "3 of 3 nodes answered", .unsaid = "unreachable", .may_fail = 1},
        {"it leads, too", it_leads, .says = new_address, .may_fail = 1},
        {"a follower died", follower_dies, 1, "DEGRADED: 2 of 3", "refuses",
         .silent = 1},
        {"it is back", it_is_back, .may_fail = 1},
        {"no node takes the login", nobody_takes_the_login, 1,
         "AuthFailed, 127.0.0.1:", .may_fail = 1},
        {"the disk of a follower went back in time", disk_goes_back, 1,
         ": see its log ", .log = "its disk cannot be used", .silent = 1},
        {"it was emptied, and the node added", disk_is_emptied, .may_fail = 1},
        {"two nodes refuse the login, and one of them leads", two_refuse_the_login,
         .says = "runs, refuses this login", .unsaid = "unreachable", .may_fail = 1},
        {"all take it again", all_take_it, .unsaid = "refuses", .may_fail = 1},
        {"two disks are lost and replaced", two_disks_are_lost, 3, "NO SERVICE: 1 of 3",
         "unreachable", .silent = 2},
        {"the survivor was rescued", survivor_is_rescued, 1,
         .says = "DEGRADED: only 1 node votes", .unsaid = "unreachable"},
        {"the others were added", others_are_added, .may_fail = 1},
        {"a backup was restored, and an old disk runs", backup_is_restored, 1,
         .says = "DEGRADED: only 2 nodes vote"},
        {"the old disk was emptied", old_disk_is_emptied, .may_fail = 1},
    };
    static const char *flags[] = {"--auth",   "yes",           "--root-token-file",
                                  root_file,  "--auto-rejoin", "no",
                                  "--secret", "peers",         NULL};
    const struct cluster_options o = {.flags = flags};
    struct cluster *c;

    (void)state;
    write_token(root_file, root_token);
    write_token(other_file, other_token);
    wire_set_token(root_token);
    log_in_with(root_file);
    c = cluster_start(&o);
    situations_hold(c, login, situations, sizeof situations / sizeof situations[0]);
    cluster_agree(c);
    cluster_stop(c);
    (void)unlink(root_file);
    (void)unlink(other_file);
    (void)unlink(user_file);
    wire_set_token(NULL);
    probe_set_token(NULL);
}

/* ---- five nodes ---- */

static void one_of_five_dies(struct cluster *c)
{
    gone[0] = cluster_follower(c);
    node_kill(c, gone[0]);
}

static void another_dies(struct cluster *c)
{
    gone[1] = cluster_follower(c);
    node_kill(c, gone[1]);
}

static void third_dies(struct cluster *c)
{
    node_kill(c, cluster_follower(c));
}

static void third_is_back(struct cluster *c)
{
    for (int i = 1; i <= 5; i++) {
        if (c->node[i].pid == 0 && i != gone[0] && i != gone[1]) {
            node_start(c, i);
        }
    }
}

static void dead_are_removed(struct cluster *c)
{
    member(c, "remove", gone[0]);
    member(c, "remove", gone[1]);
}

/* As their own logs tell to. They were founders, and are told to found. */
static void removed_ones_are_emptied(struct cluster *c)
{
    for (int i = 0; i < 2; i++) {
        start_anew(c, gone[i]);
    }
}

/* A removed machine was set up as a new one, down to the file that remembers. */
static void removed_founds_its_own(struct cluster *c)
{
    static char peers[80];
    static const char *const flags[] = {"--peers", peers, NULL};
    char file[4200];

    (void)snprintf(peers, sizeof peers, "%d@127.0.0.1:%u", gone[0],
                   (unsigned)c->node[gone[0]].peer_port);
    (void)snprintf(file, sizeof file, "%s.member", c->node[gone[0]].data);
    assert_int_equal(unlink(file), 0);
    c->node_flags[gone[0]] = flags;
    node_kill(c, gone[0]);
    start_anew(c, gone[0]);
}

static void five_nodes(void **state)
{
    static const struct situation situations[] = {
        {"all five work", nothing, .may_fail = 2},
        {"one of five died", one_of_five_dies, 1,
         "DEGRADED: 4 of 5 voting nodes are healthy: 1 more may fail", .silent = 1,
         .may_fail = 1},
        {"two of five died", another_dies, 1,
         "DEGRADED: 3 of 5 voting nodes are healthy: one more", .silent = 2},
        {"three of five died", third_dies, 3, "NO SERVICE: 2 of 5", .silent = 3},
        {"the third is back", third_is_back, 1, "DEGRADED: 3 of 5", .silent = 2},
        {"the dead were removed", dead_are_removed, .may_fail = 1},
        {"they run again, with empty disks", removed_ones_are_emptied, .says = " none ",
         .unsaid = "TWO CLUSTERS", .may_fail = 1},
        {"a removed one founded a cluster of its own", removed_founds_its_own, 1,
         "TWO CLUSTERS", .may_fail = 1, .unnoticed = true},
    };
    const struct cluster_options o = {.nodes = 5};
    struct cluster *c = cluster_start(&o);

    (void)state;
    login[0] = '\0';
    situations_hold(c, login, situations, sizeof situations / sizeof situations[0]);
    cluster_stop(c);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_nodes),
        cmocka_unit_test(with_logins),
        cmocka_unit_test(five_nodes),
    };

    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
