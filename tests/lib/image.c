/* image.c: see image.h. */
#include "tests/lib/image.h"

#include "tests/lib/cases.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

static bool run_quietly(const char *const argv[])
{
    struct run r;
    bool fine;

    run_program(argv, "", 0, PATIENCE_MS, &r);
    fine = r.exit_code == 0;
    if (!fine) {
        print_message("%s: %s%s\n", argv[0], r.out, r.err);
    }
    run_done(&r);
    return fine;
}

static const char *first_existing(const char *a, const char *b)
{
    return access(a, X_OK) == 0 ? a : b;
}

bool image_make(struct image *m, off_t bytes)
{
    char file[4096];
    const char *mkfs[] = {first_existing("/usr/sbin/mkfs.ext4", "/sbin/mkfs.ext4"),
                          "-q",
                          "-F",
                          "-m",
                          "0",
                          file,
                          NULL};
    const char *mount[] = {first_existing("/usr/bin/mount", "/bin/mount"),
                           "-o",
                           "loop",
                           file,
                           m->mount,
                           NULL};
    int fd;

    memset(m, 0, sizeof *m);
    if (geteuid() != 0) {
        print_message("skipped: mounting an image needs root\n");
        return false;
    }
    m->dir = probe_dir("disk");
    snprintf(file, sizeof file, "%s/image", m->dir);
    snprintf(m->mount, sizeof m->mount, "%s/mount", m->dir);
    snprintf(m->ballast, sizeof m->ballast, "%s/ballast", m->mount);
    assert_int_equal(mkdir(m->mount, 0700), 0);
    fd = open(file, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    assert_int_equal(ftruncate(fd, bytes), 0);
    close(fd);
    m->mounted = run_quietly(mkfs) && run_quietly(mount);
    if (!m->mounted) {
        print_message("skipped: no ext4 image can be made and mounted here\n");
        probe_dir_remove(m->dir);
        free(m->dir);
    }
    return m->mounted;
}

void image_remove(struct image *m)
{
    const char *umount[] = {first_existing("/usr/bin/umount", "/bin/umount"), m->mount,
                            NULL};

    if (m->mounted && run_quietly(umount)) {
        m->mounted = false;
        probe_dir_remove(m->dir);
    }
    free(m->dir);
}

uint64_t image_free(const struct image *m)
{
    struct statvfs s;

    assert_int_equal(statvfs(m->mount, &s), 0);
    return (uint64_t)s.f_bavail * s.f_frsize;
}

void image_fill(struct image *m, uint64_t leave)
{
    int fd = open(m->ballast, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    struct stat st;

    assert_true(fd >= 0);
    assert_int_equal(fstat(fd, &st), 0);
    while (image_free(m) > leave) {
        uint64_t step = image_free(m) - leave;

        step = step > (64u << 20) ? 64u << 20 : step;
        if (step < 4096 || posix_fallocate(fd, st.st_size, (off_t)step) != 0) {
            break;
        }
        st.st_size += (off_t)step;
    }
    close(fd);
}

bool image_mount(struct image *m, const char *type, const char *options)
{
    const char *mount[] = {first_existing("/usr/bin/mount", "/bin/mount"),
                           "-t",
                           type,
                           "-o",
                           options,
                           "none",
                           m->mount,
                           NULL};

    m->mounted = run_quietly(mount);
    return m->mounted;
}

bool image_make_in_memory(struct image *m, off_t bytes)
{
    char options[64];

    *m = (struct image){.dir = probe_dir("disk")};
    (void)snprintf(m->mount, sizeof m->mount, "%s", m->dir);
    (void)snprintf(m->ballast, sizeof m->ballast, "%s/ballast", m->mount);
    (void)snprintf(options, sizeof options, "size=%lld", (long long)bytes);
    if (!image_mount(m, "tmpfs", options)) {
        probe_dir_remove(m->dir);
        free(m->dir);
    }
    return m->mounted;
}
