/* notice.h: how a subscription wants what is published: as it is (SIMPLIFIED), or in a
 * notice that says where it comes from, in XML or JSON.
 *
 * A subscription says so in its labels, and the cluster reports the result with each message, also
 * for a copy that was stored without it (raftlog/machine/routing/notice.h). */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_NOTICE_H
#define HF_BROKER_GATEWAY_DOORS_MNS_NOTICE_H

#include "broker/gateway/doors/mns/call.h"
#include "broker/message/view.h"

/* Labels of a subscription. */
#define NOTICE_NAME     "mns.name"
#define NOTICE_FORMAT   "mns.format"
#define NOTICE_STRATEGY "mns.strategy"
#define NOTICE_SINCE    "mns.since"  /* ms */
#define NOTICE_PUSHED   "mns.pushed" /* it has an HTTP endpoint */

/* Replace the view's body by the notice that the queue gets. When memory is short: refuses the call
 * and returns false. */
bool mns_notice_write(struct mns_call *c, const struct op_message *message,
                      struct message_view *view);

#endif
