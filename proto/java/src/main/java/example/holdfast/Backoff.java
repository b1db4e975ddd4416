package example.holdfast;

import java.time.Duration;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.LongConsumer;

/** Pauses for a random part of a span that doubles from 1 s to 60 s. */
final class Backoff {
    private final LongConsumer onPause;
    private long span;

    /** Tells the handler of this thread about each pause, if there is one. */
    Backoff() {
        this(millis -> {
            if (Allowance.isInHandler()) {
                Allowance.CURRENT.get().notePause(millis);
            }
        });
    }

    Backoff(LongConsumer onPause) {
        this.onPause = onPause;
    }

    long next(HoldfastException error) {
        span = Math.clamp(2 * span, 1000, 60_000);
        return Math.max(ThreadLocalRandom.current().nextLong(span), advised(error));
    }

    /**
     * Pauses after an error, and returns whether to try again. No attempt starts shortly before the deadline, because
     * its response might come too late to tell what happened.
     */
    boolean pause(HoldfastException error, long deadline, long timeout) {
        long left = deadline - Time.now() - Math.min(timeout / 10, 1000);
        if (left <= advised(error)) {
            return false;
        }
        long millis = Math.min(next(error), left);
        onPause.accept(millis);
        try {
            Time.sleep(millis);
            return true;
        } catch (CancellationException e) {
            return false;
        }
    }

    private static long advised(HoldfastException error) {
        Duration advice = error.detail().retryAfter();
        return advice == null ? 0 : advice.toMillis();
    }
}
