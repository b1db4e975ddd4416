/* stopwatch.c: see stopwatch.h. */
#include "broker/tool/drill/stopwatch.h"

#include "proto/clock.h"

static int64_t stalled_ms(const struct stopwatch *s, int64_t mono_ms)
{
    int64_t late_ms = mono_ms - s->beat_ms - STOPWATCH_GAP_MS;

    return s->stalled_ms + (s->beating && late_ms > 0 ? late_ms : 0);
}

void stopwatch_beat(struct stopwatch *s, int64_t mono_ms, bool more)
{
    pthread_mutex_lock(&s->lock);
    s->stalled_ms = stalled_ms(s, mono_ms);
    s->beat_ms = mono_ms;
    s->beating = more;
    pthread_mutex_unlock(&s->lock);
}

int64_t stopwatch_stalled_ms(struct stopwatch *s, int64_t mono_ms)
{
    int64_t ms;

    pthread_mutex_lock(&s->lock);
    ms = stalled_ms(s, mono_ms);
    pthread_mutex_unlock(&s->lock);
    return ms;
}

int64_t stopwatch_now_ms(struct stopwatch *s)
{
    int64_t mono_ms = clock_mono_ms();

    return mono_ms - stopwatch_stalled_ms(s, mono_ms);
}
