/* crash.h: what a process says when it dies of a signal or a failed CHECK.
 *
 * The message names the source line. If the state machine was running, it also names the entry, the
 * operation and the queue, and the machine's owner records the failure for the next start
 * (raftlog/failure.h). The state is read through a map of its file (LMDB), so damage on the disk can
 * end in a signal too. */
#ifndef HF_BROKER_DAEMON_CRASH_H
#define HF_BROKER_DAEMON_CRASH_H

/* From now on a crash is followed by a message on stderr. `remedy` ends that message if the state
 * machine was applying a command, and must stay valid. The process still dies of the signal, with a
 * core where that is allowed. The exception is a page that the file does not have or the disk does
 * not give, which is an exit with code 1. A later call only changes the remedy. */
void crash_install(const char *remedy);
/* For a signal handler that has interrupted an endless loop: report it as a crash, and abort. */
_Noreturn void crash_end_loop(void);

#endif
