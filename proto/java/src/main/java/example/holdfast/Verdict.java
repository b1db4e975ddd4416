package example.holdfast;

/** An exception by which a handler chooses an outcome: {@link Retry}, {@link Later} or {@link Reject}. */
public abstract class Verdict extends RuntimeException {
    private static final long serialVersionUID = 1;
    private static final int MAX_DEPTH = 100; // causes can form a cycle

    final transient Outcome outcome;

    Verdict(String message, Outcome outcome) {
        super(message, null, false, false);
        this.outcome = outcome;
    }

    /** Returns the first verdict among an exception and its causes, or null. */
    public static Verdict find(Throwable thrown) {
        Throwable cause = thrown;
        for (int depth = 0; cause != null && depth < MAX_DEPTH; depth++, cause = cause.getCause()) {
            if (cause instanceof Verdict verdict) {
                return verdict;
            }
        }
        return null;
    }
}
