/* wanted.h: the tubes that the connections of this gateway use or watch. Such a tube exists
 * for clients whether or not it has a queue. */
#ifndef HF_BROKER_GATEWAY_DOORS_BEANSTALK_WANTED_H
#define HF_BROKER_GATEWAY_DOORS_BEANSTALK_WANTED_H

#include <stdbool.h>
#include <stdint.h>

#define DEFAULT_TUBE "default"

/* All zero at first. It holds no memory when every add has had its remove. */
struct wanted {
    struct wanted_tube *table;
};

/* Count one more reference to the tube. False: out of memory. */
bool beanstalk_wanted_add(struct wanted *w, const char *tube);
void beanstalk_wanted_remove(struct wanted *w, const char *tube);
/* DEFAULT_TUBE is always wanted. */
bool beanstalk_wanted_has(const struct wanted *w, const char *tube);
/* Record that the tube has no queue now. Does nothing if the tube is not wanted. */
void beanstalk_wanted_lacks_queue(struct wanted *w, const char *tube);
/* Has the tube been wanted since before its queue was created? Comparing the two times would not
 * tell, because they come from the clocks of different hosts. */
bool beanstalk_wanted_predates_queue(const struct wanted *w, const char *tube);
/* Visit the tubes other than DEFAULT_TUBE, oldest first; `since_ms` is Unix time. */
void beanstalk_wanted_each(const struct wanted *w,
                           void (*visit)(void *ctx, const char *tube, int64_t since_ms),
                           void *ctx);

#endif
