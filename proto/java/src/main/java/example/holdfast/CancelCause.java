package example.holdfast;

/** Why a worker has cancelled a handler. */
public enum CancelCause {
    /** The job itself was cancelled, with {@link CancelOption#REVOKE}. */
    CANCELLED,
    /** The lease has ended, so another worker may have the message. */
    LEASE_LOST,
    /** The handler has exceeded its time limit. */
    GAVE_UP,
    /** The worker is stopping, and its grace period is over. */
    STOPPING
}
