/* uv_inside.h: a handle of libuv, as the two halves of the simulated one see it: uv.c
 * has loops, timers and jobs, uv_stream.c connections and pipes. Nobody else includes
 * this.
 *
 * What libuv would keep in its handles is kept in a record of our own, to which
 * u.reserved[0] of the handle leads. Records are not freed: a run is a process. */
#ifndef HF_TESTS_WHOLE_UV_INSIDE_H
#define HF_TESTS_WHOLE_UV_INSIDE_H

#include "tests/whole/loop.h"
#include "tests/whole/net.h"

struct write;

struct handle {
    struct handle *next; /* of the loop's, but for streams; or to be closed */
    uv_handle_t *uv;
    bool active;
    bool closing;
    /* timers */
    uv_timer_cb on_timer;
    int64_t due_ms;
    int64_t repeat_ms;
    uint64_t started; /* orders those of one moment */
    /* prepare, check, idle */
    void (*on_turn)(void *uv);
    /* streams */
    struct end *end;
    unsigned port;
    int pipe; /* -1: it is not one */
    uv_connection_cb on_connection;
    bool offered; /* a connection waits for uv_accept; no other is offered meanwhile */
    uv_connect_t *connect;
    uv_connect_cb on_connect;
    uv_alloc_cb on_room;
    uv_read_cb on_read;
    uv_shutdown_t *shutdown;
    uv_shutdown_cb on_shutdown;
    struct write *writes; /* uv_stream.c */
    struct write **writes_end;
    bool posted;
};

struct handle *handle_of(const void *uv);
/* Make the record of a handle that is being initialised. */
struct handle *handle_begin(uv_loop_t *loop, void *uv, uv_handle_type type);

/* At uv_close, and when its callbacks are due. */
void stream_close(struct handle *h);
void stream_cancel(struct handle *h);

#endif
