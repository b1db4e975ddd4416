package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CancellationException;

/**
 * What happened to one message that was sent or published.
 *
 * @param id the message's id, or for a publish the id that all copies share
 * @param due when a sent message becomes or became ready; may be null
 * @param copies the number of queues that have the message
 * @param duplicate whether an earlier attempt, or a message with the same dedup id, was stored
 * @param error why this message of a batch failed, or null
 */
public record SendResult(String id, Instant due, long copies, boolean duplicate, HoldfastException error) {
    static SendResult failed(HoldfastException error) {
        return new SendResult(null, null, 0, false, error);
    }

    static SendResult of(Wire.SendResult r) {
        HoldfastException error = Errors.ofEntry(r.status(), r);
        return error != null ? failed(error) : new SendResult(r.id(), r.due(), 1, r.duplicate(), null);
    }

    static SendResult of(Wire.PublishResult r) {
        HoldfastException error = Errors.ofEntry(r.status(), r);
        if (error != null) {
            return failed(error);
        }
        return new SendResult(r.topicMessageId(), r.due(), r.count(), r.duplicate(), null);
    }

    /** Returns the results of a batch, or throws its first error with all of them. */
    static List<SendResult> allOrThrow(List<SendResult> results) {
        for (SendResult result : results) {
            if (result.error != null) {
                HoldfastException error = Errors.copy(result.error);
                error.results = List.copyOf(results);
                throw error;
            }
        }
        return results;
    }

    /** Throws the error if there is one, and otherwise returns this result. */
    public SendResult orThrow() {
        if (error instanceof HoldfastException.Closed && error.getCause() instanceof CancellationException interrupt) {
            throw interrupt;
        }
        if (error != null) {
            throw Errors.copy(error);
        }
        return this;
    }
}
