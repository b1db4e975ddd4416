/* watchdog.h: end an endless loop as a crash, so that it is recorded and confined like one.
 *
 * A timer ticks for each second of CPU time that the event loop's thread uses. The process ends when
 * one turn of the loop has lasted for WATCHDOG_TICKS of them. A slow disk or a paused process uses no CPU
 * time, and a jump of that clock is one tick. Each preload on a worker is watched in the same way.
 *
 * A valid command may take longer on a slow machine. So a tick does not count if the command has read
 * or written records since the last one, and is still within its declared worst case. */
#ifndef HF_BROKER_DAEMON_WATCHDOG_H
#define HF_BROKER_DAEMON_WATCHDOG_H

#include <stdbool.h>

#define WATCHDOG_TICKS 30

/* Watch the calling thread from now on. Returns false if the system has no timer for that. */
bool watchdog_start(void);
/* Call this in each turn of the loop. */
void watchdog_feed(void);

#endif
