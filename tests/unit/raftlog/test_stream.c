/* test_stream.c: the state as a stream: whole, or refused. */
#include "proto/later_version.h"
#include "proto/crc32c.h"
#include "proto/bytes.h"
#include "raftlog/level.h"
#include "raftlog/machine/state.h"
#include "tests/lib/rig.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

struct bench {
    struct rig rig;
    char stream[300];
    char copy[300];
};

static int setup(void **state)
{
    static struct bench b;

    rig_open_for_case(&b.rig, state);
    (void)snprintf(b.stream, sizeof b.stream, "%s/stream", b.rig.dir);
    (void)snprintf(b.copy, sizeof b.copy, "%s/copy", b.rig.dir);
    *state = &b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;

    rig_done(&b->rig);
    return 0;
}

/* A little of everything. */
static void fill(struct rig *r, size_t largest)
{
    char *body = calloc(1, largest + 1);

    assert_non_null(body);
    assert_int_equal(rig_create_with(r, "q", "max_message_bytes", 4194304ll, NULL),
                     HF_OK);
    assert_int_equal(rig_create(r, "empty"), HF_OK);
    (void)rig_send(r, "q", "");
    for (size_t len = 1; len <= largest; len *= 3) {
        memset(body, 'b', len);
        body[len] = '\0';
        (void)rig_send(r, "q", body);
        (void)rig_send_delayed(r, "q", body, (int64_t)len);
    }
    free(body);
    (void)rig_settle(r, "q", SETTLE_ACK, rig_receive(r, "q", 1)->messages[0].receipt,
                     -1);
    (void)rig_settle(r, "q", SETTLE_PARK, rig_receive(r, "q", 1)->messages[0].receipt,
                     -1);
    (void)rig_settle(r, "q", SETTLE_EXTEND, rig_receive(r, "q", 1)->messages[0].receipt,
                     50000);
}

static void write_stream(struct bench *b)
{
    struct export *e;
    int fd = open(b->stream, O_WRONLY | O_CREAT | O_TRUNC, 0600);

    assert_true(fd >= 0);
    assert_int_equal(machine_export_begin(b->rig.machine, &e), HF_OK);
    assert_int_equal(export_index(e), b->rig.index);
    assert_int_equal(export_term(e), 1);
    assert_int_equal(export_run(e, fd, NULL), HF_OK);
    machine_export_end(b->rig.machine, e);
    close(fd);
}

static int read_stream(struct bench *b)
{
    uint64_t index;
    uint64_t term;
    char why[512] = "";
    int fd = open(b->stream, O_RDONLY);
    int rc;

    rig_remove_dir(b->copy);
    rc = machine_import(fd, b->copy, &index, &term, why, sizeof why);
    close(fd);
    if (rc == HF_OK) {
        assert_int_equal(index, b->rig.index);
        assert_int_equal(term, 1);
    } else {
        assert_true(why[0] != '\0');
    }
    return rc;
}

/* The digest of the copy; 0 when there is none. */
static uint64_t copy_digest(struct bench *b)
{
    struct machine_config config = {.dir = b->copy};
    struct machine *m = NULL;
    struct digest *d;
    char why[512] = "";
    uint64_t index;
    uint64_t value;

    if (access(b->copy, F_OK) != 0) {
        return 0;
    }
    assert_int_equal(machine_open(&config, &m, why, sizeof why), HF_OK);
    assert_int_equal(machine_verify(m, why, sizeof why), HF_OK);
    assert_int_equal(machine_durable(m), machine_applied(m));
    assert_int_equal(machine_digest_begin(m, &d), HF_OK);
    assert_int_equal(digest_run(d, &index, &value, NULL), HF_OK);
    machine_digest_end(m, d);
    machine_close(m);
    return value;
}

static void copy_is_the_same_state(void **state)
{
    struct bench *b = *state;

    fill(&b->rig, 3000000);
    write_stream(b);
    assert_int_equal(read_stream(b), HF_OK);
    assert_int_equal(copy_digest(b), rig_digest(&b->rig));
}

/* The stream is the state at its begin, whatever is applied while it is written. */
static void stream_stays_at_its_begin(void **state)
{
    struct bench *b = *state;
    struct export *e;
    uint64_t digest;
    int fd = open(b->stream, O_WRONLY | O_CREAT | O_TRUNC, 0600);

    fill(&b->rig, 1000);
    digest = rig_digest(&b->rig);
    assert_int_equal(machine_export_begin(b->rig.machine, &e), HF_OK);
    (void)rig_send(&b->rig, "q", "later");
    assert_int_equal(machine_commit(b->rig.machine), HF_OK);
    assert_int_equal(export_run(e, fd, NULL), HF_OK);
    machine_export_end(b->rig.machine, e);
    close(fd);
    b->rig.index--;
    assert_int_equal(read_stream(b), HF_OK);
    b->rig.index++;
    assert_int_equal(copy_digest(b), digest);
}

/* A stream that ends too early is refused, and what came of it is never opened as a
 * state. */
static void cut_stream_is_never_a_state(void **state)
{
    struct bench *b = *state;
    struct stat st;

    fill(&b->rig, 3000);
    write_stream(b);
    assert_int_equal(stat(b->stream, &st), 0);
    for (off_t len = st.st_size - 1; len >= 0; len -= len > 600 ? 457 : 31) {
        assert_int_equal(truncate(b->stream, len), 0);
        assert_int_equal(read_stream(b), HF_E_CORRUPT);
        assert_int_equal(copy_digest(b), 0);
    }
}

/* No changed byte gets through. */
static void changed_bytes_are_refused(void **state)
{
    struct bench *b = *state;
    struct stat st;
    int fd;

    fill(&b->rig, 300);
    write_stream(b);
    assert_int_equal(stat(b->stream, &st), 0);
    fd = open(b->stream, O_RDWR);
    for (off_t at = 0; at < st.st_size;
         at += at < 60 || at > st.st_size - 60 ? 1 : 61) {
        uint8_t byte;
        int rc;

        assert_int_equal(pread(fd, &byte, 1, at), 1);
        byte ^= 0x41;
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
        rc = read_stream(b);
        assert_true(rc == HF_E_CORRUPT || rc == HF_E_VERSION_UNSUPPORTED);
        assert_int_equal(copy_digest(b), 0);
        byte ^= 0x41;
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    }
    close(fd);
    assert_int_equal(read_stream(b), HF_OK);
}

/* A state whose records another version wrote is refused with a sentence, not misread:
 * when it comes in, and when it lies there already. */
static void a_state_of_another_version_is_refused(void **state)
{
    struct bench *b = *state;
    struct machine_config config = {.dir = b->copy};
    struct machine *m = NULL;
    uint8_t stream[20000];
    uint8_t *version;
    uint64_t index;
    uint64_t term;
    char why[512] = "";
    ssize_t len;
    uint32_t chunk;
    int fd;

    assert_int_equal(rig_create(&b->rig, "q"), HF_OK);
    write_stream(b);
    fd = open(b->stream, O_RDWR);
    len = read(fd, stream, sizeof stream);
    assert_in_range(len, 100, sizeof stream - 1);

    /* In `meta`: a value of 160 bytes, key 'm'. The header says nothing of it. */
    chunk = bytes_get_u32(stream + 40);
    version = memmem(stream + 48, chunk, "\0\0\0\240m", 5);
    assert_non_null(version);
    version += 5;
    assert_int_equal(bytes_get_u32(version), bytes_get_u32(stream + 28));
    version[3]--;
    bytes_put_u32(stream + 44, crc32c(0, stream + 48, chunk));
    bytes_put_u32(stream + len - 4,
                  crc32c(bytes_get_u32(stream + 44), stream + 48 + chunk + 4,
                         (size_t)len - 4 - (48 + chunk + 4)));
    assert_int_equal(pwrite(fd, stream, (size_t)len, 0), len);
    assert_int_equal(read_stream(b), HF_OK);
    assert_int_equal(machine_open(&config, &m, why, sizeof why), HF_E_UNSUPPORTED);
    assert_non_null(strstr(why, EARLIER_VERSION));

    /* In the header. */
    stream[31]++;
    bytes_put_u32(stream + 36, crc32c(0, stream, 36));
    assert_int_equal(pwrite(fd, stream, 40, 0), 40);
    rig_remove_dir(b->copy);
    (void)lseek(fd, 0, SEEK_SET);
    assert_int_equal(machine_import(fd, b->copy, &index, &term, why, sizeof why),
                     HF_E_VERSION_UNSUPPORTED);
    assert_non_null(strstr(why, LATER_VERSION));

    /* Older than any release. */
    stream[31] = 1;
    bytes_put_u32(stream + 36, crc32c(0, stream, 36));
    assert_int_equal(pwrite(fd, stream, 40, 0), 40);
    (void)lseek(fd, 0, SEEK_SET);
    assert_int_equal(machine_import(fd, b->copy, &index, &term, why, sizeof why),
                     HF_E_UNSUPPORTED);
    assert_non_null(strstr(why, EARLIER_VERSION));
    close(fd);
}

/* The header tells the level of the cluster, where release 0.1.0 has the version of the
 * layout, which is 1 and nothing else. */
static void a_stream_tells_its_level(void **state)
{
    struct bench *b = *state;
    uint8_t header[40];

    for (uint32_t level = 1; level <= LEVEL_HIGHEST + 1; level++) {
        int fd;

        if (level <= LEVEL_HIGHEST) {
            rig_level(&b->rig, level);
            write_stream(b);
        }
        fd = open(b->stream, O_RDWR);
        assert_int_equal(read(fd, header, sizeof header), sizeof header);
        if (level > LEVEL_HIGHEST) {
            bytes_put_u32(header + 4, level);
            bytes_put_u32(header + 36, crc32c(0, header, 36));
            assert_int_equal(pwrite(fd, header, sizeof header, 0), sizeof header);
        }
        close(fd);
        assert_int_equal(bytes_get_u32(header + 4), level);
        assert_int_equal(read_stream(b),
                         level > LEVEL_HIGHEST ? HF_E_VERSION_UNSUPPORTED : HF_OK);
    }
}

/* Checksums and counts are right: the state itself holds what nobody could read. */
static void records_of_another_shape_are_refused(void **state)
{
    static const struct {
        enum store_tree tree;
        uint8_t key_len, value_len;
    } records[] = {{TREE_PAUSE, 4, 11},  {TREE_PAUSE, 5, 12}, {TREE_DUE, 20, 1},
                   {TREE_READY, 24, 19}, {TREE_GONE, 13, 6},  {TREE_SENT, 16, 9}};
    static const uint8_t bytes[64] = {1, 1, 1, 1, 1, 1, 1, 1};
    struct bench *b = *state;
    char why[512];

    fill(&b->rig, 10);
    write_stream(b);
    assert_int_equal(read_stream(b), HF_OK);
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        const struct slice key = slice_of(bytes, records[i].key_len);

        store_put(b->rig.machine->store, records[i].tree, key,
                  slice_of(bytes, records[i].value_len));
        write_stream(b);
        assert_int_equal(read_stream(b), HF_E_CORRUPT);
        assert_int_equal(machine_verify(b->rig.machine, why, sizeof why), HF_E_CORRUPT);
        assert_non_null(strstr(why, store_tree_name(records[i].tree)));
        assert_true(store_delete(b->rig.machine->store, records[i].tree, key));
    }
}

/* A choice that there is not, and a number beyond its bounds. */
static void a_queue_with_impossible_attributes_is_refused(void **state)
{
    static const uint8_t lease[] = {0, 1, 0, 8}; /* number and length of the first */
    struct bench *b = *state;
    struct machine_config config = {.dir = b->copy};
    struct machine *m = NULL;
    uint8_t key[4];
    uint8_t copy[4096];
    struct slice value;
    uint8_t *at;
    char why[512] = "";

    fill(&b->rig, 10);
    bytes_put_u32(key, 1);
    assert_true(store_get(b->rig.machine->store, TREE_QCONF, slice_of(key, 4), &value));
    memcpy(copy, value.data, value.len);
    at = memmem(copy, value.len, lease, sizeof lease);
    assert_non_null(at);
    bytes_put_i64(at + sizeof lease, -1);
    store_put(b->rig.machine->store, TREE_QCONF, slice_of(key, 4),
              slice_of(copy, value.len));
    write_stream(b);
    assert_int_equal(read_stream(b), HF_OK);
    assert_int_equal(machine_open(&config, &m, why, sizeof why), HF_E_CORRUPT);
    assert_true(why[0] != '\0');
}

static void existing_directory_is_left_alone(void **state)
{
    struct bench *b = *state;
    uint64_t index;
    uint64_t term;
    char why[512] = "";
    int fd;

    fill(&b->rig, 10);
    write_stream(b);
    fd = open(b->stream, O_RDONLY);
    assert_int_equal(machine_import(fd, b->rig.state, &index, &term, why, sizeof why),
                     HF_E_CONFLICT);
    close(fd);
    rig_verify(&b->rig);
}

/* Asked to stop, it stops; a broken pipe is an error, not an end. */
static void stopping_and_broken_pipes_are_told(void **state)
{
    struct bench *b = *state;
    atomic_bool stop = true;
    struct export *e;
    struct digest *d;
    uint64_t index;
    uint64_t value;
    int fd = open("/dev/full", O_WRONLY);

    fill(&b->rig, 3000000);
    assert_int_equal(machine_export_begin(b->rig.machine, &e), HF_OK);
    assert_int_equal(export_run(e, fd, NULL), HF_E_NO_SPACE);
    close(fd);
    fd = open("/dev/null", O_WRONLY);
    assert_int_equal(export_run(e, fd, &stop), HF_E_CLOSED);
    stop = false;
    assert_int_equal(export_run(e, fd, &stop), HF_OK);
    machine_export_end(b->rig.machine, e);
    close(fd);
    assert_int_equal(machine_digest_begin(b->rig.machine, &d), HF_OK);
    stop = true;
    assert_int_equal(digest_run(d, &index, &value, &stop), HF_E_CLOSED);
    machine_digest_end(b->rig.machine, d);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
#define AT_LEVEL(level, f) rig_test_at(level, f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(copy_is_the_same_state),
        T(stream_stays_at_its_begin),
        T(cut_stream_is_never_a_state),
        T(changed_bytes_are_refused),
        T(records_of_another_shape_are_refused),
        T(a_queue_with_impossible_attributes_is_refused),
        T(existing_directory_is_left_alone),
        T(stopping_and_broken_pipes_are_told),
        T(a_state_of_another_version_is_refused),
        AT_LEVEL(1, a_stream_tells_its_level),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
