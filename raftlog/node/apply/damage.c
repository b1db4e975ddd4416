/* damage.c: see damage.h. */
#include "raftlog/node/apply/damage.h"

#include "raftlog/store/roots.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

static void mark_path(const struct raftlog *r, char out[STATEDIR_PATH_BYTES])
{
    (void)snprintf(out, STATEDIR_PATH_BYTES, "%s/damaged", r->config.dir);
}

static bool has_others(const struct raftlog *r)
{
    return r->driver != NULL && membership_voters(driver_membership(r->driver)) > 1;
}

static bool mark(const struct raftlog *r)
{
    char path[STATEDIR_PATH_BYTES];
    int fd;

    mark_path(r, path);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd >= 0 && close(fd) == 0 && roots_sync_parent(path) == HF_OK;
}

static const char *remedy(const struct raftlog *r)
{
    if (!has_others(r)) {
        return "check both; there is no other node to resync from: restore the "
               "newest backup into another, empty directory";
    }
    if (!r->config.auto_rejoin) {
        return "check both, then remove the data directory, start the node, and add "
               "it with holdfast cluster add";
    }
    return mark(r)
               ? "check both, then restart the node: it will resync from the others"
               : "check both, then remove the data directory and start the node: it "
                 "will resync from the others";
}

void damage_found(struct raftlog *r)
{
    node_fatal(r, "the state is damaged",
               "it is inconsistent: the disk or the memory has corrupted data",
               remedy(r));
}

void damage_recall(struct raftlog *r)
{
    char path[STATEDIR_PATH_BYTES];

    mark_path(r, path);
    if (unlink(path) == 0 && has_others(r)) {
        compare_damaged(r, NODE_INCONSISTENT, "it is inconsistent");
    }
}
