package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Executor;

/** Configures and starts a {@link Worker}. */
public final class WorkerBuilder {
    /** Times are in milliseconds. The lease and its renewal are 0 for the defaults. */
    record Options(String queue, Handler handler, int concurrency, int ahead, String filter, long grace,
            long giveUpAfter, long lease, long interval, long minLife, boolean isolateSuspects,
            boolean stopOnShutdown, Executor executor, Map<String, Limits> limits, SharedSlots slots) {
        long tries(Message message) {
            return limits.getOrDefault(message.tag(), Limits.NONE).tries();
        }

        long timeLimit(Message message) {
            long own = limits.getOrDefault(message.tag(), Limits.NONE).timeLimit();
            return own != 0 ? own : giveUpAfter;
        }

        String overdueReason(Message message) {
            boolean isOwn = limits.getOrDefault(message.tag(), Limits.NONE).timeLimit() != 0;
            String name = isOwn ? "the time limit of its kind" : "give_up_after";
            return "the handler exceeded " + name + " (" + Time.describe(timeLimit(message)) + ")";
        }
    }

    /** What a kind has declared. A 0 leaves the limit to the queue and the worker. */
    record Limits(int tries, long timeLimit) {
        static final Limits NONE = new Limits(0, 0);
    }

    /** If it is set, it runs the handlers instead of the worker's own threads. */
    Executor executor;
    /** If it is set, the worker shares its slots with those of other queues. */
    SharedSlots slots;
    int concurrency = 1;

    private final Holdfast client;
    private final String queue;
    private final Handler handler;
    private Map<String, Limits> limits = Map.of();
    private int ahead;
    private String filter;
    private long grace = 20_000;
    private long giveUpAfter = Duration.ofHours(12).toMillis();
    private long lease;
    private long interval;
    private long minLife;
    private boolean isolateSuspects = true;
    private boolean stopOnShutdown;

    WorkerBuilder(Holdfast client, String queue, Handler handler) {
        this.client = client;
        this.queue = queue;
        this.handler = handler;
    }

    /** How many handlers run at once, each on its own thread. The default is 1. */
    public WorkerBuilder concurrency(int handlers) {
        Errors.require(handlers >= 1, "concurrency must be at least 1");
        concurrency = handlers;
        return this;
    }

    /**
     * How many messages are fetched before a handler is free, which speeds up short jobs. It does not apply to a queue
     * with a rate limit. The default is 0.
     */
    public WorkerBuilder ahead(int messages) {
        Errors.require(messages >= 0, "ahead must not be negative");
        ahead = messages;
        return this;
    }

    /** Selects messages by tag, such as "a || b". */
    public WorkerBuilder filter(String tags) {
        filter = tags;
        return this;
    }

    /** Takes only the kinds with these names. */
    WorkerBuilder kinds(Map<String, Limits> declared) {
        Errors.require(filter == null, "the worker filters by its kinds; use workOn to choose among them");
        limits = declared;
        return filter(String.join("||", declared.keySet()));
    }

    /** How long a stopping worker waits before it cancels its handlers. The default is 20 seconds. */
    public WorkerBuilder grace(Duration time) {
        Errors.require(!time.isNegative(), "grace must not be negative");
        grace = Time.millis(time);
        return this;
    }

    /**
     * Fails the message of a handler that has run this long, cancels the handler, and gives its slot to the next
     * message. The default is 12 hours. See also {@link HandlersAbandonedException}.
     */
    public WorkerBuilder giveUpAfter(Duration time) {
        giveUpAfter = positive(time, "giveUpAfter");
        return this;
    }

    /**
     * Whether a message whose last lease expired runs alone, so that no other is blamed if it kills the process. The
     * default is true.
     */
    public WorkerBuilder isolateSuspects(boolean on) {
        isolateSuspects = on;
        return this;
    }

    /** The length of each lease. The default is the queue's lease. */
    public WorkerBuilder lease(Duration time) {
        lease = positive(time, "lease");
        return this;
    }

    /**
     * Extends a lease when the sum of both times remains, and releases a message instead of starting it if less than
     * {@code minimumLife} remains. It needs {@link #lease}. The defaults are a third and a sixth of the lease.
     */
    public WorkerBuilder renewal(Duration renewInterval, Duration minimumLife) {
        interval = positive(renewInterval, "the renewal interval");
        minLife = positive(minimumLife, "the minimum life");
        return this;
    }

    /** Stops the worker gracefully when the JVM shuts down, as on SIGTERM or Ctrl-C. */
    public WorkerBuilder stopOnShutdown() {
        stopOnShutdown = true;
        return this;
    }

    /** Starts the worker in the background, where it keeps the JVM alive. {@link Worker#await} reports errors. */
    public Worker start() {
        return start(stopOnShutdown, () -> {});
    }

    Worker start(boolean withShutdownHook, Runnable onEnd) {
        Errors.require(concurrency <= Wire.LIMIT_CREDIT - ahead,
                "concurrency plus ahead must be at most " + Wire.LIMIT_CREDIT);
        Errors.require(interval == 0 || interval + minLife < lease, "renewal needs a lease above the sum of its times");
        return Worker.start(client, new Options(queue, handler, concurrency, ahead, filter, grace, giveUpAfter, lease,
                interval, minLife, isolateSuspects, withShutdownHook, executor, limits, slots), onEnd);
    }

    /**
     * Works until the client is closed, this thread is interrupted, or {@link #stopOnShutdown} applies.
     *
     * @throws HoldfastException as {@link Worker#await} does
     * @throws HandlersAbandonedException if too many handlers hang
     */
    public void run() {
        try (Worker worker = start()) {
            worker.await();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private static long positive(Duration time, String name) {
        Errors.require(Time.millis(time) > 0, name + " must be at least a millisecond");
        return Time.millis(time);
    }
}
