/* test_store.c: the LMDB environment: trees, errors that stick, views, checkpoints. */
#include "proto/bytes.h"
#include "raftlog/store/store.h"
#include "tests/lib/rig.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include <dlfcn.h>
#include <lmdb.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>

struct place_on_disk {
    char base[256];
    char dir[280];
    struct store *store;
    char why[512];
};

static int setup(void **state)
{
    static struct place_on_disk p;

    memset(&p, 0, sizeof p);
    rig_make_dir(p.base, sizeof p.base);
    (void)snprintf(p.dir, sizeof p.dir, "%s/state", p.base);
    if (mkdir(p.dir, 0700) != 0 ||
        store_create(p.dir, 64u << 20, &p.store, p.why, sizeof p.why) != HF_OK) {
        return -1;
    }
    *state = &p;
    return 0;
}

static int teardown(void **state)
{
    struct place_on_disk *p = *state;

    store_close(p->store);
    rig_remove_dir(p->base);
    return 0;
}

static struct slice key_of(uint64_t n)
{
    static uint8_t key[8];

    bytes_put_u64(key, n);
    return slice_of(key, 8);
}

static void checkpoint(struct place_on_disk *p, uint64_t index)
{
    struct store_pin *pin;

    assert_int_equal(store_commit(p->store), HF_OK);
    assert_int_equal(store_pin(p->store, &pin), HF_OK);
    assert_int_equal(store_checkpoint(pin, index, 1), HF_OK);
    store_pin_keep(p->store, pin);
}

static int reopen(struct place_on_disk *p, uint64_t *index)
{
    uint64_t term;

    store_close(p->store);
    p->store = NULL;
    return store_open(p->dir, 64u << 20, &p->store, index, &term, p->why,
                      sizeof p->why);
}

static size_t asked_bytes; /* to be read ahead */

/* Sanitizers call it before they are ready. */
__attribute__((no_sanitize("address", "thread"))) int madvise(void *at, size_t len, int advice)
{
    if (advice == MADV_WILLNEED) {
        asked_bytes += len;
    }
    return (int)syscall(SYS_madvise, at, len, advice);
}

/* Fill a tree, and delete its records with this step from one to the next. */
static size_t asked_for_a_drain(struct place_on_disk *p, uint64_t step)
{
    static const uint8_t value[200];
    const uint64_t count = 40000; /* 8.4 MiB of pages */

    for (uint64_t n = 1; n <= count; n++) {
        store_put(p->store, TREE_MSG, key_of(n), slice_of(value, sizeof value));
    }
    checkpoint(p, 1);
    asked_bytes = 0;
    for (uint64_t n = 0; n < count; n++) {
        assert_true(store_delete(p->store, TREE_MSG, key_of(1 + n * step % count)));
    }
    return asked_bytes;
}

/* A backlog that goes in order is read ahead, once. Scattered deletes read nothing in vain. */
static void a_drain_is_read_ahead(void **state)
{
    assert_in_range(asked_for_a_drain(*state, 1), 8u << 20, 11u << 20);
    assert_in_range(asked_for_a_drain(*state, 7919), 0, 1u << 20);
}

/* What keeps a tree from being empty is no record, whatever key is asked for. */
static void zero_keys_are_not_found(void **state)
{
    static const uint8_t zero[64];
    struct place_on_disk *p = *state;
    struct slice key;
    struct slice value;

    for (int i = 0; i < STORE_TREES; i++) {
        enum store_tree tree = (enum store_tree)i;

        for (size_t len = 1; len <= sizeof zero; len++) {
            assert_false(store_get(p->store, tree, slice_of(zero, len), &value));
        }
        assert_false(store_seek(p->store, tree, slice_of(zero, 1), &key, &value));
    }
    store_put(p->store, TREE_MSG, key_of(1), slice_text("one"));
    assert_true(store_seek(p->store, TREE_MSG, slice_of(zero, 1), &key, &value));
    assert_int_equal(bytes_get_u64(key.data), 1);
    assert_int_equal(store_status(p->store), HF_OK);
}

/* Put, get, overwrite, delete, and the cursor in key order. */
static void records_are_kept_in_order(void **state)
{
    struct place_on_disk *p = *state;
    struct slice key;
    struct slice value;

    store_put(p->store, TREE_MSG, key_of(3), slice_text("three"));
    store_put(p->store, TREE_MSG, key_of(1), slice_text("one"));
    store_put(p->store, TREE_MSG, key_of(2), slice_text("two"));
    assert_true(store_get(p->store, TREE_MSG, key_of(2), &value));
    assert_true(slice_equal(value, slice_text("two")));
    store_put(p->store, TREE_MSG, key_of(2), slice_text("zwei"));
    assert_true(store_seek(p->store, TREE_MSG, key_of(1), &key, &value));
    assert_int_equal(bytes_get_u64(key.data), 1);
    assert_true(store_next(p->store, TREE_MSG, &key, &value));
    assert_true(slice_equal(value, slice_text("zwei")));
    store_drop(p->store, TREE_MSG);
    assert_true(store_next(p->store, TREE_MSG, &key, &value));
    assert_int_equal(bytes_get_u64(key.data), 3);
    assert_false(store_next(p->store, TREE_MSG, &key, &value));
    assert_false(store_delete(p->store, TREE_MSG, key_of(2)));
    assert_true(store_delete(p->store, TREE_MSG, key_of(3)));
    assert_false(store_get(p->store, TREE_MSG, key_of(3), &value));
    assert_int_equal(store_status(p->store), HF_OK);
}

/* Keys in any order come out right. */
static void late_puts_may_come_in_any_order(void **state)
{
    static const uint64_t order[] = {5, 9, 7, 1, 12, 11, 3, 20, 2};
    struct place_on_disk *p = *state;
    struct slice key;
    struct slice value;
    uint64_t last = 0;
    size_t seen = 0;
    bool more;

    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++) {
        store_put(p->store, TREE_MSG, key_of(order[i]), slice_text("x"));
        if (order[i] == 12) {
            assert_true(store_delete(p->store, TREE_MSG, key_of(12)));
            store_put(p->store, TREE_MSG, key_of(12), slice_text("x"));
        }
    }
    more = store_seek(p->store, TREE_MSG, key_of(1), &key, &value);
    while (more) {
        assert_true(bytes_get_u64(key.data) > last);
        last = bytes_get_u64(key.data);
        seen++;
        more = store_next(p->store, TREE_MSG, &key, &value);
    }
    assert_int_equal(seen, sizeof order / sizeof order[0]);
    assert_int_equal(store_status(p->store), HF_OK);
}

/* Appending a key that is not the greatest is damage, and sticks. */
static void appending_out_of_order_fails_for_good(void **state)
{
    struct place_on_disk *p = *state;
    struct slice value;

    assert_non_null(store_put_space(p->store, TREE_MSG, key_of(5), 1, true));
    assert_null(store_put_space(p->store, TREE_MSG, key_of(4), 1, true));
    assert_int_equal(store_status(p->store), HF_E_CORRUPT);
    assert_false(store_get(p->store, TREE_MSG, key_of(5), &value));
    assert_int_equal(store_commit(p->store), HF_E_CORRUPT);
}

/* A full map is told as such; nothing of the transaction is committed. */
static void full_map_sticks_and_commits_nothing(void **state)
{
    static uint8_t block[60000];
    struct place_on_disk *p = *state;
    uint64_t index;
    struct slice value;

    store_put(p->store, TREE_MSG, key_of(1), slice_text("kept"));
    checkpoint(p, 1);
    for (uint64_t i = 2; store_status(p->store) == HF_OK && i < 3000; i++) {
        store_put(p->store, TREE_MSG, key_of(i), slice_of(block, sizeof block));
    }
    assert_int_equal(store_status(p->store), HF_E_NO_SPACE);
    assert_int_equal(store_commit(p->store), HF_E_NO_SPACE);
    assert_int_equal(reopen(p, &index), HF_OK);
    assert_true(store_get(p->store, TREE_MSG, key_of(1), &value));
    assert_false(store_get(p->store, TREE_MSG, key_of(2), &value));
}

static int count_record(void *ctx, struct slice key, struct slice value)
{
    (void)key;
    (void)value;
    ++*(int *)ctx;
    return HF_OK;
}

/* A view shows what was committed when it was opened, without the sentinel. */
static void view_stays_as_it_was_opened(void **state)
{
    struct place_on_disk *p = *state;
    struct store_view *v;
    int n = 0;

    store_put(p->store, TREE_MSG, key_of(1), slice_text("a"));
    assert_int_equal(store_commit(p->store), HF_OK);
    store_put(p->store, TREE_MSG, key_of(2), slice_text("b"));
    assert_int_equal(store_view_open(p->store, &v), HF_OK);
    assert_int_equal(store_commit(p->store), HF_OK);
    store_put(p->store, TREE_MSG, key_of(3), slice_text("c"));
    assert_int_equal(store_commit(p->store), HF_OK);
    assert_int_equal(store_view_each(v, TREE_MSG, count_record, &n), HF_OK);
    assert_int_equal(n, 1);
    assert_int_equal(store_view_each(v, TREE_BLOB, count_record, &n), HF_OK);
    assert_int_equal(n, 1);
    store_view_close(v);
}

/* Whatever was committed after the checkpoint, opening goes back to it. */
static void open_goes_back_to_the_checkpoint(void **state)
{
    struct place_on_disk *p = *state;
    struct slice value;
    uint64_t index = 0;

    store_put(p->store, TREE_MSG, key_of(1), slice_text("kept"));
    checkpoint(p, 42);
    for (uint64_t i = 2; i < 40; i++) {
        store_put(p->store, TREE_MSG, key_of(i), slice_text("not kept"));
        assert_int_equal(store_commit(p->store), HF_OK);
    }
    assert_int_equal(reopen(p, &index), HF_OK);
    assert_int_equal(index, 42);
    assert_true(store_get(p->store, TREE_MSG, key_of(1), &value));
    assert_false(store_get(p->store, TREE_MSG, key_of(2), &value));
}

static void state_without_checkpoint_is_refused(void **state)
{
    struct place_on_disk *p = *state;
    uint64_t index;

    assert_int_equal(store_commit(p->store), HF_OK);
    assert_int_equal(reopen(p, &index), HF_E_CORRUPT);
    assert_non_null(strstr(p->why, "no checkpoint"));
}

/* A checkpoint record that is cut or changed anywhere is not believed. */
static void damaged_checkpoint_is_refused(void **state)
{
    static const off_t places[] = {0, 7, 9, 20, 33, 4000, 8223, 8225};
    struct place_on_disk *p = *state;
    char path[300];
    uint64_t index;
    int fd;

    checkpoint(p, 1);
    (void)snprintf(path, sizeof path, "%s/checkpoint", p->dir);
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        uint8_t byte;

        fd = open(path, O_RDWR);
        assert_int_equal(pread(fd, &byte, 1, places[i]), 1);
        byte ^= 0x10;
        assert_int_equal(pwrite(fd, &byte, 1, places[i]), 1);
        assert_int_equal(reopen(p, &index), HF_E_CORRUPT);
        byte ^= 0x10;
        assert_int_equal(pwrite(fd, &byte, 1, places[i]), 1);
        close(fd);
    }
    assert_int_equal(reopen(p, &index), HF_OK);
    assert_int_equal(truncate(path, 8000), 0);
    assert_int_equal(reopen(p, &index), HF_E_CORRUPT);
}

static void missing_data_file_is_refused(void **state)
{
    struct place_on_disk *p = *state;
    char path[300];
    uint64_t index;

    checkpoint(p, 1);
    (void)snprintf(path, sizeof path, "%s/data.mdb", p->dir);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(reopen(p, &index), HF_E_CORRUPT);
}

/* Pages that nobody needs are used again once a checkpoint has let them go. */
static void checkpoints_let_pages_be_used_again(void **state)
{
    static uint8_t block[40000];
    struct place_on_disk *p = *state;
    uint64_t used = 0;

    for (int round = 0; round < 60; round++) {
        store_put(p->store, TREE_MSG, key_of(1), slice_of(block, sizeof block));
        checkpoint(p, (uint64_t)round + 1);
        if (round == 10) {
            used = store_room_bytes(p->store);
        }
    }
    assert_true(store_room_bytes(p->store) + (1u << 20) >= used);
    assert_true(store_used_bytes(p->store) < (1u << 20));
}

/* The room of a full store comes back with the checkpoint, although nobody writes any more. */
static void a_checkpoint_gives_room_back_at_once(void **state)
{
    static uint8_t block[60000];
    struct place_on_disk *p = *state;

    for (uint64_t i = 1; i <= 1000; i++) {
        store_put(p->store, TREE_MSG, key_of(i), slice_of(block, sizeof block));
    }
    checkpoint(p, 1);
    assert_true(store_room_bytes(p->store) < (8u << 20));
    for (uint64_t i = 1; i <= 1000; i++) {
        assert_true(store_delete(p->store, TREE_MSG, key_of(i)));
    }
    assert_int_equal(store_commit(p->store), HF_OK);
    store_put(p->store, TREE_META, slice_text("m"), slice_text("as machine_commit does"));
    checkpoint(p, 2);
    assert_true(store_room_bytes(p->store) > (48u << 20));
}

/* The first two pages of the file, which every open writes. */
static void read_roots(const struct place_on_disk *p, uint8_t roots[2 * STORE_PAGE])
{
    char path[320];
    int fd;

    (void)snprintf(path, sizeof path, "%s/data.mdb", p->dir);
    fd = open(path, O_RDONLY);
    assert_int_equal(read(fd, roots, 2 * STORE_PAGE), 2 * STORE_PAGE);
    close(fd);
}

/* A bit flips in the name of a tree, or old roots lead to pages that hold something else:
 * strange names, but what every version has is missing. That is damage. */
static void strange_names_alone_are_no_later_version(void **state)
{
    static const char name[] = "attempt";
    static uint8_t file[1 << 20];
    struct place_on_disk *p = *state;
    uint8_t key[24] = {1};
    uint64_t index;
    char path[320];
    ssize_t len;
    int fd;

    for (key[1] = 0; key[1] < 3; key[1]++) {
        store_put(p->store, TREE_ATTEMPT, slice_of(key, sizeof key), slice_text("x"));
    }
    checkpoint(p, 1);
    (void)snprintf(path, sizeof path, "%s/data.mdb", p->dir);
    fd = open(path, O_RDWR);
    len = read(fd, file, sizeof file);
    assert_in_range(len, 3 * STORE_PAGE, sizeof file - 1);
    for (uint8_t *at = file;
         (at = memmem(at, (size_t)(file + len - at), name, 7)) != NULL; at += 7) {
        at[6] ^= 1;
    }
    assert_int_equal(pwrite(fd, file, (size_t)len, 0), len);
    close(fd);
    assert_int_equal(reopen(p, &index), HF_E_CORRUPT);
}

/* LMDB's page header has the page number, two bytes of padding and then the flags. */
static bool is_branch_page(const uint8_t *page)
{
    uint16_t flags;

    memcpy(&flags, page + sizeof(size_t) + 2, sizeof flags);
    return flags == 1;
}

/* In an older copy of the file, the saved roots can lead to branch pages that point at each other.
 * Each page is spared in turn, so that the open also gets past the list of the trees. */
static void a_cycle_of_pages_is_damage(void **state)
{
    static uint8_t file[64][STORE_PAGE];
    struct place_on_disk *p = *state;
    unsigned branches = 0;
    uint64_t index;
    char path[320];
    ssize_t len;
    int fd;

    for (uint64_t n = 1; n <= 300; n++) {
        store_put(p->store, TREE_MSG, key_of(n), slice_text("x"));
    }
    checkpoint(p, 1);
    store_close(p->store);
    p->store = NULL;
    (void)snprintf(path, sizeof path, "%s/data.mdb", p->dir);
    fd = open(path, O_RDWR);
    len = read(fd, file, sizeof file);
    assert_in_range(len, 3 * STORE_PAGE, sizeof file - 1);
    for (off_t from = 2; from < len / STORE_PAGE; from++) {
        if (!is_branch_page(file[from])) {
            continue;
        }
        branches++;
        for (off_t spared = 2; spared < len / STORE_PAGE; spared++) {
            for (off_t to = 2; to < len / STORE_PAGE; to++) {
                const uint8_t *page = file[to == spared ? to : from];

                assert_int_equal(pwrite(fd, page, STORE_PAGE, to * STORE_PAGE), STORE_PAGE);
            }
            assert_int_equal(reopen(p, &index), HF_E_CORRUPT);
            assert_non_null(strstr(p->why, "remove the data directory"));
        }
    }
    close(fd);
    assert_int_not_equal(branches, 0);
}

/* Its owner finds a record of a later version in it and fails it: even the roots are then
 * as they were before the open. */
static void a_later_version_is_left_alone(void **state)
{
    struct place_on_disk *p = *state;
    uint8_t before[2 * STORE_PAGE];
    uint8_t after[2 * STORE_PAGE];
    uint64_t index;

    checkpoint(p, 1);
    store_put(p->store, TREE_MSG, key_of(1), slice_text("later"));
    assert_int_equal(store_commit(p->store), HF_OK);
    read_roots(p, before);
    assert_int_equal(reopen(p, &index), HF_OK);
    read_roots(p, after);
    assert_memory_not_equal(before, after, sizeof before);
    store_fail(p->store, HF_E_VERSION_UNSUPPORTED);
    store_close(p->store);
    p->store = NULL;
    read_roots(p, after);
    assert_memory_equal(before, after, sizeof before);
}

/* ---- what else is there on the machine ---- */

static long kernel_page; /* 0: the true one */

/* LMDB asks it for the size of the kernel's pages. */
long sysconf(int name)
{
    static long (*real)(int);

    if (name == _SC_PAGESIZE && kernel_page != 0) {
        return kernel_page;
    }
    if (real == NULL) {
        *(void **)&real = dlsym(RTLD_NEXT, "sysconf");
    }
    return real(name);
}

/* Some kernels for arm64 and ppc64 have larger pages: that is said, and not that the new
 * directory was made elsewhere. */
static void another_kernel_is_told(void **state)
{
    struct place_on_disk *p = *state;
    char dir[300];
    struct store *s = NULL;

    (void)snprintf(dir, sizeof dir, "%s/other", p->base);
    assert_int_equal(mkdir(dir, 0700), 0);
    kernel_page = 16384;
    assert_int_equal(store_create(dir, 64u << 20, &s, p->why, sizeof p->why),
                     HF_E_UNSUPPORTED);
    assert_non_null(strstr(p->why, "pages of this kernel have 16384 bytes"));
    assert_null(strstr(p->why, "remove"));
    kernel_page = 0;
}

/* Somebody who has the state open with LMDB's tools: in a process that is there until it is
 * killed, or reads all the time. */
static pid_t start_tool(const struct place_on_disk *p)
{
    int ready[2];
    char byte;
    pid_t pid;

    assert_int_equal(pipe(ready), 0);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        MDB_env *env;
        MDB_txn *txn;

        (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* also when the test fails */
        if (mdb_env_create(&env) != 0 || mdb_env_open(env, p->dir, MDB_RDONLY, 0600) != 0 ||
            mdb_txn_begin(env, NULL, MDB_RDONLY, &txn) != 0 ||
            write(ready[1], "x", 1) != 1) {
            _exit(1);
        }
        for (;;) {
            (void)pause();
        }
    }
    close(ready[1]);
    assert_int_equal(read(ready[0], &byte, 1), 1);
    close(ready[0]);
    return pid;
}

static void end_tool(pid_t pid)
{
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
}

/* A node is killed and started while a tool looks: it comes back to its checkpoint. */
static void a_tool_that_looks_does_not_hinder_the_start(void **state)
{
    struct place_on_disk *p = *state;
    struct slice value;
    uint64_t index;
    pid_t tool;

    checkpoint(p, 1);
    tool = start_tool(p);
    for (uint64_t n = 2; n < 8; n++) {
        uint8_t bytes[8];

        bytes_put_u64(bytes, n);
        store_put(p->store, TREE_MSG, key_of(1), slice_of(bytes, sizeof bytes));
        checkpoint(p, n);
        for (uint64_t later = 0; later < n; later++) { /* lost with the kill */
            store_put(p->store, TREE_MSG, key_of(2 + later), slice_text("later"));
            assert_int_equal(store_commit(p->store), HF_OK);
        }
        assert_int_equal(reopen(p, &index), HF_OK);
        assert_int_equal(index, n);
        assert_true(store_get(p->store, TREE_MSG, key_of(1), &value));
        assert_int_equal(bytes_get_u64(value.data), n);
        assert_false(store_get(p->store, TREE_MSG, key_of(2), &value));
    }
    end_tool(tool);
}

static off_t file_bytes(const struct place_on_disk *p)
{
    char path[320];
    struct stat st;

    (void)snprintf(path, sizeof path, "%s/data.mdb", p->dir);
    assert_int_equal(stat(path, &st), 0);
    return st.st_size;
}

/* A tool that was killed while it read holds back no pages. */
static void a_tool_that_was_killed_lets_pages_go(void **state)
{
    static uint8_t block[60000];
    struct place_on_disk *p = *state;
    off_t before;

    end_tool(start_tool(p));
    for (uint64_t n = 1; n < 20; n++) {
        store_put(p->store, TREE_MSG, key_of(1), slice_of(block, sizeof block));
        checkpoint(p, n);
    }
    before = file_bytes(p);
    for (uint64_t n = 20; n < 120; n++) {
        store_put(p->store, TREE_MSG, key_of(1), slice_of(block, sizeof block));
        checkpoint(p, n);
    }
    assert_true(file_bytes(p) < before + 10 * (off_t)sizeof block);
}

#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) /* they take all of it */
/* Where address space is limited a node opens its state, and beside it one that it is sent. */
static void a_small_address_space_is_enough(void **state)
{
    struct place_on_disk *p = *state;
    int status;
    pid_t pid = fork();

    assert_true(pid >= 0);
    if (pid == 0) {
        struct rlimit limit = {100ull << 30, 100ull << 30};
        struct store *s[2];
        char dir[300];

        if (setrlimit(RLIMIT_AS, &limit) != 0) {
            _exit(2);
        }
        for (int i = 0; i < 2; i++) {
            (void)snprintf(dir, sizeof dir, "%s/small%d", p->base, i);
            if (mkdir(dir, 0700) != 0 ||
                store_create(dir, 0, &s[i], p->why, sizeof p->why) != HF_OK) {
                _exit(3 + i);
            }
        }
        _exit(0);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
}
#endif

/* A burst of sends is under way when they begin to be refused: a map that is set very small
 * does not end the node for it. */
static void a_small_map_has_room_for_what_is_under_way(void **state)
{
    static uint8_t block[60000];
    struct place_on_disk *p = *state;
    char dir[300];
    struct store *s;

    (void)snprintf(dir, sizeof dir, "%s/small", p->base);
    assert_int_equal(mkdir(dir, 0700), 0);
    assert_int_equal(store_create(dir, 16u << 20, &s, p->why, sizeof p->why), HF_OK);
    for (uint64_t i = 1; i < 1000; i++) { /* 60 MB */
        store_put(s, TREE_MSG, key_of(i), slice_of(block, sizeof block));
    }
    assert_int_equal(store_commit(s), HF_OK);
    assert_int_equal(store_room_bytes(s), 0);
    store_close(s);
}

static void use_small_map(struct place_on_disk *p)
{
    store_close(p->store);
    (void)snprintf(p->dir, sizeof p->dir, "%s/small", p->base);
    assert_int_equal(mkdir(p->dir, 0700), 0);
    assert_int_equal(store_create(p->dir, 16u << 20, &p->store, p->why, sizeof p->why),
                     HF_OK);
}

static void put_60_mb(struct store *s)
{
    static uint8_t block[60000];

    for (uint64_t i = 1; i <= 1000; i++) {
        store_put(s, TREE_MSG, key_of(i), slice_of(block, sizeof block));
    }
}

static void free_pages_beyond_a_small_map_are_not_room(void **state)
{
    struct place_on_disk *p = *state;

    use_small_map(p);
    put_60_mb(p->store);
    checkpoint(p, 1);
    for (uint64_t i = 1; i <= 1000; i++) {
        assert_true(store_delete(p->store, TREE_MSG, key_of(i)));
    }
    assert_int_equal(store_commit(p->store), HF_OK);
    assert_true(store_sizes(p->store).held_bytes > (48u << 20));
    store_put(p->store, TREE_META, slice_text("m"), slice_text("as machine_commit does"));
    checkpoint(p, 2);
    assert_true(store_sizes(p->store).held_bytes < (1u << 20));
    assert_in_range(store_room_bytes(p->store), 12u << 20, 16u << 20);
}

/* After a shrink, writes continue during the first checkpoint of the new file. */
static void the_first_checkpoint_of_a_file_holds_pages_too(void **state)
{
    struct place_on_disk *p = *state;
    struct store_pin *pin;

    use_small_map(p);
    put_60_mb(p->store);
    assert_int_equal(store_commit(p->store), HF_OK);
    assert_int_equal(store_pin(p->store, &pin), HF_OK);
    for (uint64_t i = 1; i <= 1000; i++) {
        assert_true(store_delete(p->store, TREE_MSG, key_of(i)));
        assert_true(i % 100 != 0 || store_commit(p->store) == HF_OK);
    }
    assert_true(store_sizes(p->store).held_bytes > (48u << 20));
    store_pin_drop(pin);
}

/* A refill evicts the store that it builds. */
static void a_small_map_keeps_its_margin_after_an_eviction(void **state)
{
    struct place_on_disk *p = *state;

    use_small_map(p);
    assert_int_equal(store_evict(p->store), HF_OK);
    put_60_mb(p->store);
    assert_int_equal(store_commit(p->store), HF_OK);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(records_are_kept_in_order),
        T(zero_keys_are_not_found),
        T(a_drain_is_read_ahead),
        T(late_puts_may_come_in_any_order),
        T(appending_out_of_order_fails_for_good),
        T(full_map_sticks_and_commits_nothing),
        T(view_stays_as_it_was_opened),
        T(open_goes_back_to_the_checkpoint),
        T(state_without_checkpoint_is_refused),
        T(damaged_checkpoint_is_refused),
        T(missing_data_file_is_refused),
        T(checkpoints_let_pages_be_used_again),
        T(a_checkpoint_gives_room_back_at_once),
        T(a_later_version_is_left_alone),
        T(strange_names_alone_are_no_later_version),
        T(a_cycle_of_pages_is_damage),
        T(another_kernel_is_told),
        T(a_tool_that_looks_does_not_hinder_the_start),
        T(a_tool_that_was_killed_lets_pages_go),
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
        T(a_small_address_space_is_enough),
#endif
        T(a_small_map_has_room_for_what_is_under_way),
        T(free_pages_beyond_a_small_map_are_not_room),
        T(the_first_checkpoint_of_a_file_holds_pages_too),
        T(a_small_map_keeps_its_margin_after_an_eviction),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
