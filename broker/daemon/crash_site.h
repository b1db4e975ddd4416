/* crash_site.h: find the place in the program at which a signal arrived.
 *
 * The place is the innermost frame that belongs to Holdfast, so a crash in memcpy or LMDB names the
 * caller. Its address is always known. Its source line is known if the program was built with GCC's
 * libbacktrace and has debug information, in itself or in a debug package. */
#ifndef HF_BROKER_DAEMON_CRASH_SITE_H
#define HF_BROKER_DAEMON_CRASH_SITE_H

#include "raftlog/failure.h"

/* Load what the next two functions need, which a signal handler could not do safely. */
void crash_site_prepare(void);
/* In a signal handler: set the source of `f` to an address such as holdfastd+0x1a2b3. */
void crash_site_find_address(struct failure *f);
/* Afterwards: replace it by the source line. This reads the debug information, which takes a moment
 * and may itself fail in a damaged process. Returns false if the line is not known. */
bool crash_site_find_line(struct failure *f);

#endif
