package example.holdfast;

import example.holdfast.wire.Wire;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.time.Duration;
import java.util.Objects;

/** How to settle a message. The delay and the reason may be null. */
record Outcome(Wire.SettleKind kind, Duration delay, String reason, boolean untouched) {
    static final Outcome ACK = new Outcome(Wire.SettleKind.ACK, null, null, false);
    static final Outcome NOT_STARTED = new Outcome(Wire.SettleKind.RELEASE, null, null, true);

    private static final int END_LENGTH = 2048;

    Outcome {
        delay = delay == null ? null : Time.atLeastZero(delay);
        reason = reason == null ? null : bothEnds(reason);
    }

    /** Bounds a reason. The node shortens it further, and marks the cut. */
    private static String bothEnds(String reason) {
        if (reason.length() <= 2 * END_LENGTH) {
            return reason;
        }
        return reason.substring(0, END_LENGTH) + reason.substring(reason.length() - END_LENGTH);
    }

    static Outcome fail(Throwable error) {
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        return fail(trace.toString().stripTrailing(), null);
    }

    static Outcome fail(String reason, Duration delay) {
        return new Outcome(Wire.SettleKind.FAIL, delay, reason, false);
    }

    static Outcome release(Duration delay) {
        return new Outcome(Wire.SettleKind.RELEASE, delay, null, false);
    }

    static Outcome reject(String reason) {
        return new Outcome(Wire.SettleKind.REJECT, null, reason, false);
    }

    static Outcome extend(Duration lease) {
        return new Outcome(Wire.SettleKind.EXTEND, Objects.requireNonNull(lease), null, false);
    }
}
