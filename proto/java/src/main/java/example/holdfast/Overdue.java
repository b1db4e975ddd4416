package example.holdfast;

import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Counts the handlers that are past their time limit, since a thread cannot be killed. One that has ignored its
 * cancellation for too long is abandoned until it returns. The monitor of the jobs guards this state.
 */
final class Overdue {
    /** When each job's handler will be abandoned, the earliest first. */
    private final Map<Job, Long> cancelled = new LinkedHashMap<>();
    private int abandoned;

    void add(Job job, long abandonAt) {
        cancelled.put(job, abandonAt);
    }

    void returned(Job job) {
        if (cancelled.remove(job) == null) {
            abandoned--;
        }
    }

    /** Abandons the handlers whose time is up. Returns when to look again. */
    long check(long now) {
        for (var times = cancelled.values().iterator(); times.hasNext(); abandoned++) {
            long time = times.next();
            if (time > now) {
                return time;
            }
            times.remove();
        }
        return Time.FOREVER;
    }

    boolean allAbandoned() {
        return cancelled.isEmpty();
    }

    int abandoned() {
        return abandoned;
    }
}
