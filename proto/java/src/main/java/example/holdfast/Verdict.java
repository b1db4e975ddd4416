package example.holdfast;

/** An exception by which a handler chooses an outcome: {@link Retry}, {@link Later} or {@link Reject}. */
public abstract class Verdict extends RuntimeException {
    private static final long serialVersionUID = 1;

    final transient Outcome outcome;

    Verdict(String message, Outcome outcome) {
        super(message, null, false, false);
        this.outcome = outcome;
    }

    /** Returns the first verdict among an exception and its causes, or null. */
    public static Verdict find(Throwable thrown) {
        return (Verdict) Errors.chain(thrown).filter(Verdict.class::isInstance).findFirst().orElse(null);
    }
}
