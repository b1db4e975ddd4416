package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.Locale;

/**
 * A job of a {@link Kind} that was sent.
 *
 * @param <R> its result
 */
public final class Sent<R> {
    private final Holdfast.Queue queue;
    private final String id;
    private final Class<R> resultType;

    Sent(Holdfast.Queue queue, String id, Class<R> resultType) {
        this.queue = queue;
        this.id = id;
        this.resultType = resultType;
    }

    public String id() {
        return id;
    }

    /**
     * Waits for the job, and returns what its handler has returned.
     *
     * @throws JobFailedException if it has ended in another way, or the queue does not know it
     * @throws HoldfastException.Timeout if it has not ended in time
     */
    public R result(Duration timeout) {
        Wire.Job job = queue.await(Target.id(id), timeout);
        String state = "the job " + id + " of " + queue.name() + " is " + job.state().name().toLowerCase(Locale.ROOT);
        return switch (job.state()) {
            case DONE -> job.result().length == 0 || resultType == Void.class ? null
                    : Json.decode(job.result(), resultType);
            case WAITING, RUNNING, RETRYING -> throw Errors.of(Wire.Status.TIMEOUT, state);
            case UNKNOWN -> throw new JobFailedException(state + "; keep_finished says how long it is kept", job);
            default -> throw new JobFailedException(state + (job.lastError().isEmpty() ? "" : ": ") + job.lastError(), job);
        };
    }
}
