package example.holdfast;

import java.time.Duration;

/** Thrown by a handler to get the message again after a given time, without counting a failure. */
public final class Later extends Verdict {
    private static final long serialVersionUID = 1;

    public Later(Duration after) {
        super("postponed by " + after, Outcome.release(after));
    }

    private Later(Duration after, Outcome outcome) {
        super("postponed with its group by " + after, outcome);
    }

    /** No worker starts another message of the same group before then either, as after an HTTP 429. */
    public static Later withGroup(Duration after) {
        return new Later(after, Outcome.pause(after));
    }
}
