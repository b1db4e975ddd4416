package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Duration;

/**
 * Decides whether a send on one connection can still be confirmed in time. All clients follow one rule: see "Overload"
 * in docs/clients/README.md, and docs/decisions.md.
 */
final class Admission {
    private static final double DAMPING = 16;
    private static final long RESERVE = 250;

    private int open; // sends that are written and not answered
    private long busySince; // since when there have been any
    private long response; // the time that the last confirmed send took
    private int responseOpen; // open, when that send was written
    private long rejectFrom;
    private long overloadedUntil;

    /** Throws RateLimited if the send should not be written. */
    synchronized void check(long deadline, long timeout) {
        long now = Time.now();
        long waited = now - (deadline - timeout);
        long busy = open > 0 ? now - busySince : 0;
        double growth = Math.clamp((open + 1 + DAMPING) / (responseOpen + DAMPING), 0.5, 2);
        long needed =
                (long) (1.5 * Math.min(response, Math.max(waited, busy)) * growth) + Math.min(waited / 20, RESERVE);
        if (response == 0 || now + needed <= deadline) {
            return;
        }
        if (now > overloadedUntil) {
            rejectFrom = now + timeout / 20;
        }
        overloadedUntil = now + timeout;
        if (now >= rejectFrom) {
            throw HoldfastException.of(Wire.Status.RATE_LIMITED, new Wire.ErrorDetail()
                    .message("the cluster is too slow to confirm this send in time, so it was not sent")
                    .retryAfter(Duration.ofMillis(needed)));
        }
    }

    /** Counts a send that is being written. The result is for {@link #leave}. */
    synchronized int enter(long now) {
        if (open == 0) {
            busySince = now;
        }
        return ++open;
    }

    synchronized void leave(int openThen, long sentAt, boolean confirmed) {
        open--;
        if (confirmed || Time.now() - sentAt > response) {
            response = Math.max(Time.now() - sentAt, 1);
            responseOpen = openThen;
        }
    }
}
