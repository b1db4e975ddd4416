package example.holdfast;

/**
 * One job of a batch.
 *
 * @param <A> its arguments
 */
public final class BatchJob<A> {
    volatile Throwable error;

    private final A args;
    private final String id;

    BatchJob(A args, String id) {
        this.args = args;
        this.id = id;
    }

    public A args() {
        return args;
    }

    public String id() {
        return id;
    }

    /** Ends only this job as if its handler had thrown this, which can also be a {@link Verdict}. */
    public void fail(Exception reason) {
        error = reason;
    }
}
