/* folders.c: see folders.h. */
#include "broker/archive/folders.h"

#include "broker/base/format_time.h"
#include "proto/status.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int has_folder_name(const struct dirent *e)
{
    return archive_folder_id(e->d_name) != 0;
}

/* While a folder is copied, a link gives it the name that it has in the copy. It may be gone by now. */
static bool is_alias(const char *path)
{
    char target[ARCHIVE_NAME_BYTES] = "";

    return readlink(path, target, sizeof target - 1) > 0
               ? archive_folder_id(target) != 0
               : errno == ENOENT;
}

static int by_age(const void *left, const void *right)
{
    const struct archive_folder *a = left;
    const struct archive_folder *b = right;

    if ((a->ending == ARCHIVE_CONTINUES) != (b->ending == ARCHIVE_CONTINUES)) {
        return a->ending == ARCHIVE_CONTINUES ? -1 : 1;
    }
    return a->newest_ms == b->newest_ms  ? strcmp(b->path, a->path)
           : a->newest_ms > b->newest_ms ? -1
                                         : 1;
}

static int look(struct archive_folder *f, bool alone, struct archive_error *error)
{
    struct archive_catalog c = {.open_fd = -1};
    uint64_t state[STATE_NUMBERS];
    int rc = HF_OK;

    if (alone) {
        c.folder_fd = open(f->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    } else {
        rc = archive_catalog_load(&c, f->path, error);
    }
    (void)archive_note_read(c.folder_fd, ARCHIVE_STATE, state, STATE_NUMBERS);
    f->ending = (enum archive_ending)state[STATE_ENDING];
    f->newest_ms = archive_newest_ms(&c);
    archive_catalog_done(&c);
    return rc;
}

int archive_folders_list(const char *dir, struct archive_folders *out,
                         struct archive_error *error)
{
    struct dirent **names = NULL;
    int count = scandir(dir, &names, has_folder_name, NULL);
    int len = (int)strlen(dir);
    int rc = HF_OK;

    while (len > 0 && dir[len - 1] == '/') {
        len--;
    }
    *out = (struct archive_folders){
        count >= 0 ? calloc((size_t)count + 1, sizeof *out->items) : NULL, 0};
    for (int i = 0; i < count; i++) {
        if (out->items != NULL) {
            struct archive_folder *f = &out->items[out->count];

            (void)snprintf(f->path, sizeof f->path, "%.*s/%s", len, dir,
                           names[i]->d_name);
            f->cluster_id = archive_folder_id(names[i]->d_name);
            out->count += !is_alias(f->path);
        }
        free(names[i]);
    }
    free(names);
    if (out->items == NULL) {
        return archive_fail_io(error, "read", dir, NULL);
    }
    for (size_t i = 0; i < out->count && rc == HF_OK; i++) {
        rc = look(&out->items[i], out->count == 1, error);
    }
    qsort(out->items, out->count, sizeof *out->items, by_age);
    return rc;
}

const char *archive_ending_text(enum archive_ending ending)
{
    return ending == ARCHIVE_CONTINUES ? ""
           : ending == ARCHIVE_ROLLED_BACK
               ? "; then the cluster was rolled back, and a new history began"
               : "; then the cluster's log could not be compared with it, and a new "
                 "history began";
}

/* Of the folders that can restore the target, the one that reaches furthest; or else the newest. */
static const char *best_for(const struct archive_folders *all,
                            struct archive_target target)
{
    const char *best = all->items[0].path;
    int64_t best_ms = 0;
    bool best_is_faulty = false;

    for (const struct archive_folder *f = all->items; f < all->items + all->count;
         f++) {
        struct archive_route route = {.to_ms = f->newest_ms};
        struct archive_error ignored;
        struct archive_catalog c;

        if (archive_catalog_load(&c, f->path, &ignored) == HF_OK &&
            f->cluster_id == all->items[0].cluster_id &&
            archive_route_to(&c, target, &route, &ignored) != HF_E_NOT_FOUND &&
            (route.to_ms > best_ms || (route.to_ms == best_ms && best_is_faulty)) &&
            (best_ms == 0 || f->ending == ARCHIVE_CONTINUES)) {
            best = f->path;
            best_ms = route.to_ms;
            best_is_faulty = route.faulty;
        }
        archive_catalog_done(&c);
    }
    return best;
}

static int choose(struct archive_catalog *c, const char *dir,
                  const struct archive_folders *all, struct archive_choice choice,
                  struct archive_error *error)
{
    const char *path = all->count > 1 && choice.target != NULL
                           ? best_for(all, *choice.target)
                           : all->items[0].path;
    char list[PATH_MAX] = "";
    bool mixed = false;

    for (const struct archive_folder *f = all->items; f < all->items + all->count;
         f++) {
        char when[FORMAT_TIME];
        size_t len = strlen(list);

        format_time(f->newest_ms, when);
        (void)snprintf(list + len, sizeof list - len, "\n  %.300s  up to %s%s", f->path,
                       when, archive_ending_text(f->ending));
        mixed |= f->cluster_id != all->items[0].cluster_id;
    }
    if (mixed && choice.one_cluster) {
        return archive_fail(
            error, HF_E_CONFLICT,
            "%s holds the archives of several clusters, as it does after a restore: "
            "name one of these folders instead:%s",
            dir, list);
    }
    if (all->count > 1 && choice.tell) {
        fprintf(stderr, "holdfast: reading only %s of these folders:%s\n", path, list);
    }
    archive_catalog_done(c);
    return archive_catalog_load(c, path, error);
}

int archive_folders_choose(struct archive_catalog *c, const char *dir,
                           struct archive_choice choice, struct archive_error *error)
{
    struct archive_folders all;
    int rc = archive_catalog_load(c, dir, error);

    if (rc != HF_OK || c->base_count + c->log_count > 0) {
        return rc;
    }
    rc = archive_folders_list(dir, &all, error);
    if (rc == HF_OK) {
        rc = all.count > 0
                 ? choose(c, dir, &all, choice, error)
                 : archive_fail(error, HF_E_NOT_FOUND,
                                "%s holds no archive: check the path, and that "
                                "'holdfast archive run' has reached the cluster",
                                dir);
    }
    free(all.items);
    return rc;
}
