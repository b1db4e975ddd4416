/* show.h: bundles as responses show them. */
#ifndef HF_RAFTLOG_BUNDLE_SHOW_H
#define HF_RAFTLOG_BUNDLE_SHOW_H

#include "raftlog/machine/bundle/bundle.h"

/* These return false if the arena has no memory. */
bool bundle_describe(struct machine *m, const struct bundle *b, struct arena *arena,
                     struct op_bundle_info *info);
bool bundle_show_reply(struct machine *m, const struct bundle *b, struct arena *arena,
                       struct op_bundle_reply *reply);
/* The reply's `parts` must have room for `limit` of them. */
bool bundle_show_parts(struct machine *m, const struct bundle *b, uint32_t limit,
                       struct arena *arena, struct op_bundle_reply *reply);

void bundle_show(struct machine *m, const struct op_bundle_show *op,
                 struct arena *arena, struct op_reply *reply);
void bundle_list(struct machine *m, const struct op_bundle_list *op,
                 struct arena *arena, struct op_reply *reply);

#endif
