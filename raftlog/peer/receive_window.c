/* receive_window.c: see receive_window.h. */
#include "raftlog/peer/receive_window.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

bool receive_window_is_closed(int fd)
{
    /* An older kernel does not fill in this field, so it starts at a value that means open. */
    struct tcp_info info = {.tcpi_snd_wnd = 1};
    socklen_t len = sizeof info;

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           info.tcpi_snd_wnd == 0;
}
