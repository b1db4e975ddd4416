/* rot.c: see rot.h. */
#include "tests/lib/rot.h"

#include "raftlog/log/identity.h"
#include "raftlog/log/record.h"
#include "tests/lib/cases.h"
#include "tests/lib/load.h"
#include "tests/lib/raise.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define MEND_BUSY_TRIES 50

const char *rot_text(enum rot_file file)
{
    static const char *const texts[] = {
#define X(name, text) text,
        ROT_FILE_MAP(X)
#undef X
    };

    return texts[file];
}

/* The last name of a folder by order, or the one before it; "" = there is none. */
static void last_name(const char *dir, const char *begin, bool before, char out[256])
{
    char best[2][256] = {"", ""};
    struct dirent *entry;
    DIR *d = opendir(dir);

    while (d != NULL && (entry = readdir(d)) != NULL) {
        if (entry->d_name[0] == '.' ||
            strncmp(entry->d_name, begin, strlen(begin)) != 0) {
            continue;
        }
        if (strcmp(entry->d_name, best[0]) > 0) {
            memcpy(best[1], best[0], sizeof best[0]);
            (void)snprintf(best[0], sizeof best[0], "%s", entry->d_name);
        } else if (strcmp(entry->d_name, best[1]) > 0) {
            (void)snprintf(best[1], sizeof best[1], "%s", entry->d_name);
        }
    }
    if (d != NULL) {
        closedir(d);
    }
    memcpy(out, best[before ? 1 : 0], sizeof best[0]);
}

/* The newest segment that holds anything: others are prepared ahead. */
static off_t held_bytes(int fd)
{
    struct stat st;
    uint8_t block[4096];
    off_t at;

    assert_int_equal(fstat(fd, &st), 0);
    for (at = (st.st_size + 4095) / 4096 * 4096; at > 0; at -= 4096) {
        ssize_t n = pread(fd, block, sizeof block, at - 4096);

        while (n > 0 && block[n - 1] == 0) {
            n--;
        }
        if (n > 0) {
            return at - 4096 + n;
        }
    }
    return 0;
}

static bool find_segment(const char *data, bool older, char *path, size_t size)
{
    char dir[4096], name[256];
    uint32_t number = 0;
    int seen = 0;

    (void)snprintf(dir, sizeof dir, "%s/log", data);
    last_name(dir, "seg-", false, name); /* others are spare */
    if (name[0] == '\0') {
        return false;
    }
    /* Names end in a number of one width: walk down from the last one. */
    for (char *digits = name + strcspn(name, "0123456789"); seen < 64; seen++) {
        int width = (int)strspn(digits, "0123456789"), fd;
        char rest[64];

        number = (uint32_t)strtoul(digits, NULL, 10);
        (void)snprintf(path, size, "%s/%s", dir, name);
        fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd < 0) {
            return false;
        }
        if (held_bytes(fd) > 64) {
            if (!older) {
                close(fd);
                return true;
            }
            older = false;
        }
        close(fd);
        if (number == 0) {
            return false;
        }
        (void)snprintf(rest, sizeof rest, "%s", digits + width);
        (void)snprintf(digits, sizeof name - (size_t)(digits - name), "%0*u%s", width,
                       number - 1, rest);
    }
    return false;
}

bool rot_find(const char *data, enum rot_file file, uint64_t *seed, char *path,
              size_t size)
{
    int copy = (int)(probe_random(seed) % 2);
    char state[256];

    switch (file) {
    case ROT_LOG_NEWEST:
        return find_segment(data, false, path, size);
    case ROT_LOG_OLDER:
        return find_segment(data, true, path, size);
    case ROT_VOTE:
        (void)snprintf(path, size, "%s/vote.%d", data, copy);
        break;
    case ROT_SNAPSHOT:
        (void)snprintf(path, size, "%s/snapshot.%d", data, copy);
        break;
    case ROT_IDENTITY:
        (void)snprintf(path, size, "%s/identity.%d", data, copy);
        break;
    case ROT_WITNESS:
        (void)snprintf(path, size, "%s/witness.%d", data, copy);
        break;
    case ROT_CURRENT:
        (void)snprintf(path, size, "%s/CURRENT", data);
        break;
    case ROT_ROOTS:
    case ROT_STATE:
        last_name(data, "state-", false, state);
        (void)snprintf(path, size, "%s/%s/%s", data, state,
                       file == ROT_ROOTS ? "checkpoint" : "data.mdb");
        break;
    case ROT_FILES:
        return false;
    }
    return access(path, F_OK) == 0;
}

bool rot_flip(const char *path, int count, uint64_t *seed)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    off_t held;

    assert_true(fd >= 0);
    held = held_bytes(fd);
    for (int i = 0; i < count && held > 0; i++) {
        off_t at = (off_t)(probe_random(seed) % (uint64_t)held);
        uint8_t byte;

        assert_int_equal(pread(fd, &byte, 1, at), 1);
        byte ^= (uint8_t)(1u << probe_random(seed) % 8);
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    }
    close(fd);
    return held > 0;
}

bool rot_cut(const char *path, uint64_t *seed)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    off_t held;

    assert_true(fd >= 0);
    held = held_bytes(fd);
    if (held > 0) {
        assert_int_equal(ftruncate(fd, (off_t)(probe_random(seed) % (uint64_t)held)),
                         0);
    }
    close(fd);
    return held > 0;
}

static uint64_t disk_of(const char *data)
{
    uint8_t bytes[4096];
    struct identity id;
    char path[4400];
    ssize_t len;
    int fd;

    (void)snprintf(path, sizeof path, "%s/identity.0", data);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    len = read(fd, bytes, sizeof bytes);
    close(fd);
    assert_true(len > 0);
    assert_int_equal(identity_decode(bytes, (size_t)len, &id), HF_OK);
    return id.disk_id;
}

void rot_entry(const char *data)
{
    uint64_t disk_id = disk_of(data);
    uint64_t seed = 0;
    uint32_t segment;
    struct record r;
    size_t last = 0;
    size_t at = 0;
    char path[4500];
    struct stat st;
    uint8_t *file;
    int fd;

    assert_true(rot_find(data, ROT_LOG_NEWEST, &seed, path, sizeof path));
    segment = (uint32_t)strtoul(strrchr(path, '-') + 1, NULL, 10);
    fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(fstat(fd, &st), 0);
    file = mmap(NULL, (size_t)st.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_true(file != MAP_FAILED);
    close(fd);
    while (record_decode(file + at, (size_t)st.st_size - at, disk_id,
                         record_position(segment, at), &r)) {
        last = r.type == RECORD_COMMAND ? at : last;
        at += record_bytes(r.len);
    }
    assert_true(last > 0);
    file[last + RECORD_HEADER_BYTES + 30] ^= 1;
    raise_seal_record(file + last, disk_id, record_position(segment, last));
    assert_int_equal(munmap(file, (size_t)st.st_size), 0);
}

void rot_copy(const char *from, const char *to)
{
    const char *argv[] = {"/bin/cp", "-a", "-T", from, to, NULL};
    struct run r;

    run_program(argv, "", 0, PATIENCE_MS, &r);
    if (r.exit_code != 0) {
        print_error("cp %s %s: %s\n", from, to, r.err);
    }
    assert_int_equal(r.exit_code, 0);
    run_done(&r);
}

/* The last line of the log in which the node says why it ended. */
static void last_words(struct cluster *c, int node, char out[4096])
{
    FILE *f = fopen(c->node[node].log, "r");
    char line[4096];

    out[0] = '\0';
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, "holdfast: ", 10) == 0) {
            memcpy(out, line, sizeof line);
        }
    }
    if (f != NULL) {
        fclose(f);
    }
}

bool rot_obey(struct cluster *c, int node, int code, bool *wiped, char text[4096])
{
    last_words(c, node, text);
    if (code != 1 && code != 128 + SIGSEGV && code != 128 + SIGABRT) {
        return false;
    }
    if (strstr(text, "remove the data directory") != NULL) {
        node_wipe(c, node);
        *wiped = true;
        return true;
    }
    return strstr(text, "restart the node") != NULL;
}

int rot_mend(struct cluster *c, int node, bool *wiped)
{
    return rot_mend_under(c, node, NULL, wiped);
}

int rot_mend_under(struct cluster *c, int node, struct load *load, bool *wiped)
{
    int64_t end = probe_deadline();
    char text[4096];
    int ends = 0, code;

    *wiped = false;
    if (c->node[node].pid == 0) {
        node_start(c, node);
    }
    for (int tries = 0; !cluster_digests(c, text, sizeof text); tries++) {
        if (load != NULL && tries == MEND_BUSY_TRIES) {
            load_hold(load, true);
        }
        if (probe_mono_ms() > end) {
            cluster_show_logs(c);
            fail_msg("the nodes do not agree: %s", text);
        }
        if (probe_alive(c->node[node].pid)) {
            probe_pause(20);
            continue;
        }
        code = node_reap(c, node, 0);
        ends++;
        if (!rot_obey(c, node, code, wiped, text)) {
            fail_msg("node %d has ended with %d and does not say what to do: %s", node,
                     code, text);
        }
        print_message("    node %d: %s", node, text);
        node_start(c, node);
    }
    if (load != NULL) {
        load_hold(load, false);
    }
    return ends;
}
