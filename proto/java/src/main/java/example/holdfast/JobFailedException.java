package example.holdfast;

import example.holdfast.wire.Wire;

/** A job has ended without a result, or its queue does not know it. */
public final class JobFailedException extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final transient Wire.Job job;

    JobFailedException(String message, Wire.Job job) {
        super(message);
        this.job = job;
    }

    /** The job's status. */
    public Wire.Job job() {
        return job;
    }
}
