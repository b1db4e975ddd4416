/* notice.h: the form in which a subscription asks MNS consumers to get its messages.
 *
 * The gateway wraps the body in XML or JSON when it delivers the message. That must not
 * depend on who receives it or when, so from level 4 on a copy stores what its subscription
 * asked for at the publish: a msgpack map of the texts `format`, `topic` and `name`. They
 * come from the subscription's labels `mns.format` and `mns.name`. With the label `mns.pushed`
 * plain bodies have one too, because the request to an HTTP endpoint names both.
 *
 * The gateway also names the topic in the attribute `MNS.Topic`. For a copy from before
 * level 4, that attribute leads to the subscription as it is now. */
#ifndef HF_RAFTLOG_NOTICE_H
#define HF_RAFTLOG_NOTICE_H

#include "raftlog/machine/message.h"
#include "raftlog/machine/routing/topic.h"

/* The notice that the subscription of this queue asks for, in the arena. Absent: it wants
 * plain bodies, or there is no such subscription. HF_E_MEMORY_LOW. */
int notice_find(struct machine *m, struct slice topic, uint32_t queue,
                struct arena *arena, struct slice *out);

/* What a copy stores if its subscription wants plain bodies: absent, unless the attributes
 * name a topic and the copy could be taken for one from before level 4. */
struct slice notice_plain(struct slice attributes);

/* The notice of a published message; absent if it has none. HF_E_MEMORY_LOW. */
int notice_of_message(struct machine *m, const struct message *message,
                      struct arena *arena, struct slice *out);

/* Remove the attribute that names this topic; the new map is in the machine's arena.
 * False: there is no such attribute, or the store has failed for lack of memory. */
bool notice_drop_topic(struct machine *m, struct slice topic, struct slice *attributes);

#endif
