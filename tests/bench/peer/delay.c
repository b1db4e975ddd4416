/* delay.c: delay every packet that the firewall sends to netfilter queue 0.
 *
 * usage: bench_delay MICROSECONDS
 *
 * This works on kernels without netem. The packets stay in the kernel and keep their order. It prints
 * a line when it is ready. */
#include "proto/check.h"
#include "proto/clock.h"

#include <arpa/inet.h>
#include <libnetfilter_queue/libnetfilter_queue.h>
#include <linux/netfilter.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#define PACKETS_MAX 65536U

static struct {
    uint32_t id;
    int64_t due_us;
} packets[PACKETS_MAX];
static unsigned first, end;

static int hold(struct nfq_q_handle *queue, struct nfgenmsg *message,
                struct nfq_data *packet, void *delay_us)
{
    (void)queue;
    (void)message;
    packets[end % PACKETS_MAX].id = ntohl(nfq_get_msg_packet_hdr(packet)->packet_id);
    packets[end++ % PACKETS_MAX].due_us = clock_mono_us() + *(int64_t *)delay_us;
    return 0;
}

/* Returns the time until the next packet is due. */
static struct timespec release_due(struct nfq_q_handle *queue)
{
    for (; first != end; first++) {
        int64_t wait_us = packets[first % PACKETS_MAX].due_us - clock_mono_us();

        if (wait_us > 0) {
            return (struct timespec){wait_us / 1000000, wait_us % 1000000 * 1000};
        }
        CHECK(nfq_set_verdict(queue, packets[first % PACKETS_MAX].id, NF_ACCEPT, 0,
                              NULL) >= 0);
    }
    return (struct timespec){.tv_sec = 60};
}

int main(int argc, char **argv)
{
    struct nfq_handle *handle = nfq_open();

    CHECK(argc == 2 && handle != NULL);
    int64_t delay_us = strtoll(argv[1], NULL, 10);
    struct nfq_q_handle *queue = nfq_create_queue(handle, 0, hold, &delay_us);
    struct pollfd ready = {.fd = nfq_fd(handle), .events = POLLIN};

    CHECK(queue != NULL && nfq_set_mode(queue, NFQNL_COPY_META, 0) >= 0 &&
          nfq_set_queue_maxlen(queue, PACKETS_MAX) >= 0 &&
          nfq_set_queue_flags(queue, NFQA_CFG_F_GSO, NFQA_CFG_F_GSO) >= 0);
    (void)nfnl_rcvbufsiz(nfq_nfnlh(handle), PACKETS_MAX * 1024);
    CHECK(puts("ready") >= 0 && fflush(stdout) == 0);
    for (;;) {
        struct timespec wait = release_due(queue);
        _Alignas(struct nlmsghdr) char message[4096];

        if (ppoll(&ready, 1, &wait, NULL) > 0) {
            ssize_t len = recv(ready.fd, message, sizeof message, 0);

            CHECK(len > 0 && nfq_handle_packet(handle, message, (int)len) == 0);
        }
    }
}
