/* removable.h: the messages that a command could remove, for a replay of an archive. The caller applies
 * the command next, and then asks which of them are gone. No node runs on such a state. */
#ifndef HF_RAFTLOG_REMOVABLE_H
#define HF_RAFTLOG_REMOVABLE_H

#include "raftlog/machine/machine.h"

/* Report all that a QUEUE_DELETE, a FAILED_DELETE or a cancel by key could remove, or the timers that a
 * TOPIC_DELETE would. It ends machine_observe_purges, and may be called from an outcome. */
void machine_report_removable(struct machine *m, const struct op_request *request,
                              machine_purged_fn report, void *ctx);
/* Whether the message is still stored. Do not use this for a deleted queue or topic, whose
 * records stay until they are swept. */
bool machine_has_message(struct machine *m, uint64_t id);

#endif
