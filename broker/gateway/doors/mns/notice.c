/* notice.c: see notice.h. */
#include "broker/gateway/doors/mns/notice.h"

bool mns_notice_write(struct mns_call *c, const struct op_message *m,
                      struct message_view *view)
{
    struct op_buffer b = {0};
    struct notice notice = {.format = NOTICE_SIMPLIFIED};
    bool kept;

    if (m->notice.len > 0) {
        mns_notice_read(m->notice, &notice);
    }
    if (notice.format == NOTICE_SIMPLIFIED) {
        return true;
    }
    mns_notice_append(&notice, m, view, c->call.arena, &b);
    view->body = slice_of(b.data, b.len);
    if (b.failed) {
        call_refuse_memory(&c->call);
    }
    kept = !b.failed && call_keep(&c->call, &view->body);
    op_buffer_done(&b);
    return kept;
}
