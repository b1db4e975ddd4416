/* receive_window.h: ask the kernel whether the other end of a TCP connection has stopped reading.
 *
 * This is a file of its own because the kernel's header conflicts with the one that libuv includes. */
#ifndef HF_RAFTLOG_RECEIVE_WINDOW_H
#define HF_RAFTLOG_RECEIVE_WINDOW_H

#include <stdbool.h>

/* The peer has last advertised a receive window of 0. False if the kernel cannot tell, as before Linux 5.4. */
bool receive_window_is_closed(int fd);

#endif
