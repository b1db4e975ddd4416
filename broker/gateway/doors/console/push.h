/* push.h: what only the gateway knows about a push target. Both requests are {"queue": NAME}.
 *
 * POST /console/push needs the receive permission on the queue, and returns
 *
 *     gateway    the name of this gateway; all figures are its own, since it started
 *     open       requests that wait for a response
 *     outcomes   counts by ack, fail, release, reject, unsent and aborted
 *     classes    counts by none, 2xx, 3xx, 4xx and 5xx
 *     latency    count, sum_us, and upper bounds p50_us and p99_us (null: above 50 s)
 *     minutes    those of the last hour that had a try, oldest first: at, classes, sum_us, max_us
 *     tries      the last 100, latest first: id, at, us, delivery, status (0: none), outcome,
 *                reason. The endpoint wrote the reason, so a page must show it as text
 *
 * POST /console/push-secret needs the permissions to set the target, and returns its `secret`. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_PUSH_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_PUSH_H

struct call;
struct pusher;

/* Both end the call, which is signed in. */
void console_push_history(struct call *call, const struct pusher *pusher);
void console_push_secret(struct call *call, const struct pusher *pusher);

#endif
