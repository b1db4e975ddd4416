/* process_status.c: what NODE_STATUS tells of the process, when it is asked to. */
#include "broker/dispatch_inside.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MEMORY_LINE "RssAnon:"

/* Without the mapped store, which the system takes back as it needs. 0: not known. */
static uint64_t memory_bytes(void)
{
    FILE *file = fopen("/proc/self/status", "re");
    uint64_t kib = 0;
    char line[128];

    if (file == NULL) {
        return 0;
    }
    while (kib == 0 && fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, MEMORY_LINE, strlen(MEMORY_LINE)) == 0) {
            kib = strtoull(line + strlen(MEMORY_LINE), NULL, 10);
        }
    }
    (void)fclose(file); /* it was only read */
    return kib * 1024;
}

void process_status_add(const struct dispatch *d, struct op_node_status_reply *status)
{
    status->started_at =
        status->cluster_ms - (int64_t)((uv_hrtime() - d->opened_ns) / 1000000);
    status->memory_bytes = memory_bytes();
    for (const struct dispatch_session *s = d->listed; s != NULL; s = s->listed_next) {
        status->connections++;
    }
}
