package example.holdfast;

import example.holdfast.wire.Wire;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * How to settle a message. The delay and the reason may be null. With {@code backoff}, the node cuts the delay to the
 * queue's max_delay. Only an extension can have a checkpoint, and only a release can pause its group.
 */
record Outcome(Wire.SettleKind kind, Duration delay, String reason, boolean untouched, boolean backoff,
        boolean pausesGroup, byte[] checkpoint) {
    static final Outcome ACK = new Outcome(Wire.SettleKind.ACK, null, null, false);
    static final Outcome NOT_STARTED = new Outcome(Wire.SettleKind.RELEASE, null, null, true);
    /** For a suspect that cannot run beside another. */
    static final Outcome DEFERRED = new Outcome(Wire.SettleKind.RELEASE, Duration.ofSeconds(5), null, true, true);

    private static final int END_LENGTH = 2048;
    private static final int SUMMARY_LINE_LENGTH = 200;

    Outcome {
        delay = delay == null ? null : Time.atLeastZero(delay);
        reason = reason == null ? null : bothEnds(reason);
    }

    Outcome(Wire.SettleKind kind, Duration delay, String reason, boolean untouched) {
        this(kind, delay, reason, untouched, false);
    }

    Outcome(Wire.SettleKind kind, Duration delay, String reason, boolean untouched, boolean backoff) {
        this(kind, delay, reason, untouched, backoff, false, null);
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
        return fail(withSummary(trace.toString().stripTrailing()), null);
    }

    /** A long trace loses its middle, where the causes are. So they are repeated at the top. */
    private static String withSummary(String trace) {
        List<String> causes = trace.lines().map(String::strip)
                .filter(line -> line.startsWith("Caused by: ") || line.startsWith("Suppressed: ")).toList();
        if (causes.isEmpty() || trace.length() < END_LENGTH / 2) {
            return trace;
        }
        return Stream.concat(trace.lines().limit(1), causes.stream())
                .map(line -> line.substring(0, Math.min(line.length(), SUMMARY_LINE_LENGTH)))
                .collect(Collectors.joining("\n", "", "\n\n" + trace));
    }

    static Outcome fail(String reason, Duration delay) {
        return new Outcome(Wire.SettleKind.FAIL, delay, reason, false);
    }

    static Outcome release(Duration delay) {
        return new Outcome(Wire.SettleKind.RELEASE, delay, null, false);
    }

    static Outcome pause(Duration delay) {
        return new Outcome(Wire.SettleKind.RELEASE, Objects.requireNonNull(delay), null, false, false, true, null);
    }

    static Outcome checkpoint(Duration lease, byte[] value) {
        return new Outcome(Wire.SettleKind.EXTEND, lease, null, false, false, false, value);
    }

    /** A release that the worker itself has chosen. */
    static Outcome postponement(long millis) {
        return new Outcome(Wire.SettleKind.RELEASE, Duration.ofMillis(millis), null, false, true);
    }

    static Outcome reject(String reason) {
        return new Outcome(Wire.SettleKind.REJECT, null, reason, false);
    }

    static Outcome extend(Duration lease) {
        return new Outcome(Wire.SettleKind.EXTEND, Objects.requireNonNull(lease), null, false);
    }
}
