/* crash.h: last words of a process that dies of a fault in memory. The state is read
 * through a map of its file (LMDB), so damage on the disk can end in one, and whoever
 * finds the node down should read what to do. */
#ifndef HF_BROKER_DAEMON_CRASH_H
#define HF_BROKER_DAEMON_CRASH_H

/* From now on such a fault is followed by a sentence on stderr. The process still dies
 * of the signal (with a core, where that is allowed), except of a page that the file
 * does not have or the disk does not give: that is an exit with code 1. */
void crash_install(void);

#endif
