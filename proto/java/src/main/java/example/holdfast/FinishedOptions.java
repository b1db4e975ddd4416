package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Instant;

/** Selects the jobs of {@link Holdfast.Queue#finished(FinishedOptions)}. Each method changes this object. */
public final class FinishedOptions {
    String key;
    Wire.JobState state;
    Instant before;
    int limit = 100;

    /** Selects the latest 100 jobs. */
    public FinishedOptions() {}

    /** Only the jobs that were sent with this key. */
    public FinishedOptions key(String key) {
        this.key = key;
        return this;
    }

    /** Only the jobs that ended in this state. */
    public FinishedOptions state(Wire.JobState state) {
        this.state = state;
        return this;
    }

    /** Only the jobs that ended before this time. */
    public FinishedOptions before(Instant time) {
        before = time;
        return this;
    }

    /** At most this many jobs. */
    public FinishedOptions limit(int limit) {
        this.limit = limit;
        return this;
    }
}
