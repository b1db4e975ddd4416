package example.holdfast;

/**
 * Ends a worker when as many handlers as its concurrency have ignored their cancellation after
 * {@link WorkerBuilder#giveUpAfter}. Only the end of the process frees what they hold.
 */
public final class HandlersAbandonedException extends RuntimeException {
    private static final long serialVersionUID = 1;

    HandlersAbandonedException(String queue, int handlers) {
        super(handlers + " handler(s) of the queue " + queue + " are still running after give_up_after (giveUpAfter); "
                + "restart the process");
    }
}
