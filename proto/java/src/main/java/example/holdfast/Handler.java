package example.holdfast;

/** Processes the messages of a {@link Worker}. */
@FunctionalInterface
public interface Handler {
    /**
     * Returning acks the message. An exception counts as a failure, and the queue's retry policy applies;
     * {@link Retry}, {@link Later} and {@link Reject} ask for something else, also as the cause of another exception.
     * If the worker cancels the handler, it interrupts the thread and sets {@link Message#isCancelled}, and ignores
     * how the handler ends. After a lost lease, a return still acks the message, unless the handler has found
     * {@code isCancelled} or {@code isInterrupted} true, or has caught the interrupt.
     */
    void handle(Message message) throws Exception;
}
