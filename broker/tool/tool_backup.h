/* tool_backup.h: write a backup to a file, and keep that out of the page cache. A node may run on the
 * same host. */
#ifndef HF_BROKER_TOOL_BACKUP_H
#define HF_BROKER_TOOL_BACKUP_H

#include <stddef.h>
#include <stdint.h>

struct tool_backup_file {
    int fd;
    int error_number; /* Of the write that failed. */
    uint64_t cached_bytes;
};

/* An hf_backup_fn for a struct tool_backup_file. It makes nothing durable. */
int tool_backup_write(void *file, const void *data, size_t len);

#endif
