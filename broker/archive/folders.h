/* folders.h: the folders of an archive or of its copy. Each holds one history of one cluster, as one
 * archiver wrote it. Readers choose a folder, and never combine two. */
#ifndef HF_BROKER_ARCHIVE_FOLDERS_H
#define HF_BROKER_ARCHIVE_FOLDERS_H

#include "broker/archive/timeline.h"

struct archive_folder {
    char path[PATH_MAX];
    uint64_t cluster_id;
    enum archive_ending ending;
    int64_t newest_ms; /* 0 if it is the only folder. */
};

struct archive_folders {
    struct archive_folder
        *items; /* The newest first, and those that have ended last. */
    size_t count;
};

/* Free out->items in either case. */
int archive_folders_list(const char *dir, struct archive_folders *out,
                         struct archive_error *error);
const char *archive_ending_text(enum archive_ending ending);

struct archive_choice {
    const struct archive_target
        *target;      /* Prefer a folder that can restore this; may be NULL. */
    bool one_cluster; /* Folders of several clusters are an error. */
    bool tell;        /* If there are several folders, name them on stderr. */
};

/* Load the newest suitable folder of the newest cluster. `dir` may itself be a folder. Call
 * archive_catalog_done in either case. */
int archive_folders_choose(struct archive_catalog *c, const char *dir,
                           struct archive_choice choice, struct archive_error *error);

#endif
