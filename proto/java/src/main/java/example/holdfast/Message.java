package example.holdfast;

import example.holdfast.wire.Wire;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/** One delivery of a message. A worker settles it; after {@link Holdfast.Queue#receive} the caller has to. */
public final class Message {
    /** Set once the delivery is settled. */
    volatile Settler.Result ending;
    /** The handler's own requests that may end this delivery. It falls only after they have set {@link #ending}. */
    final AtomicInteger ownSettles = new AtomicInteger();
    volatile CancelCause cancelCause;
    volatile boolean cancelWasSeen;
    volatile byte[] result;
    final AtomicReference<String> unsentProgress = new AtomicReference<>();
    /** Wakes the worker that renews the lease. It is null after a receive. */
    Semaphore renewer;
    /** Whether its worker has begun to stop. */
    BooleanSupplier isStopping = () -> false;

    private final Holdfast client;
    private final Wire.Message record;

    Message(Holdfast client, String queue, Wire.Message record) {
        this.client = client;
        this.record = record.queue(queue);
    }

    /** The message's id, as 32 hex digits. */
    public String id() {
        return record.id();
    }

    public String queue() {
        return record.queue();
    }

    public byte[] body() {
        return record.body();
    }

    /** The body, decoded as UTF-8. */
    public String text() {
        return new String(body(), StandardCharsets.UTF_8);
    }

    /** The values are null, Boolean, Long, Double, String or byte[]. */
    public Map<String, Object> attributes() {
        return record.attributes();
    }

    public List<String> keys() {
        return record.keys();
    }

    /** The tag, or an empty string. */
    public String tag() {
        return record.tag();
    }

    /** The group, or an empty string. */
    public String group() {
        return record.group();
    }

    /** The number of deliveries, including this one. */
    public long deliveries() {
        return record.deliveries();
    }

    public long failures() {
        return record.failures();
    }

    /** Whether this is the last attempt, by the queue's max_failures or the tries of its kind. */
    public boolean isLastTry() {
        return record.lastTry();
    }

    /** The bundle that the message is a part of, or null. To add a part, give it to {@link Outgoing#partOf}. */
    public Bundle bundle() {
        return record.bundle().isEmpty() ? null : new Bundle(client, record.bundleQueue(), record.bundle());
    }

    /** For the final job of a bundle: how its parts have ended. Otherwise null. */
    public BundleCounts bundleCounts() {
        Map<String, Object> values = attributes();
        if (values.get("bundle") instanceof String name && values.get("bundle_succeeded") instanceof Long succeeded
                && values.get("bundle_dead") instanceof Long dead
                && values.get("bundle_removed") instanceof Long removed) {
            return new BundleCounts(name, succeeded, dead, removed);
        }
        return null;
    }

    /** All fields of the delivery, such as its receipt and its times. */
    public Wire.Message details() {
        return record;
    }

    /** Whether the handler should stop. {@link #cancelCause} says why. */
    public boolean isCancelled() {
        return cancelCause() != null;
    }

    /** Why the worker has cancelled the handler, or null if it has not. */
    public CancelCause cancelCause() {
        CancelCause cause = cancelCause;
        if (cause != null) {
            cancelWasSeen = true;
        }
        return cause;
    }

    /** Gives the job a result, which is stored with the ack, and only then. Throws TooLarge if it exceeds 64 KiB. */
    public void setResult(byte[] bytes) {
        if (bytes.length > Wire.LIMIT_RESULT) {
            throw Errors.of(Wire.Status.TOO_LARGE,
                    "the result has " + bytes.length + " bytes, but the limit is " + Wire.LIMIT_RESULT);
        }
        result = bytes.clone();
    }

    /** Like {@link #setResult(byte[])}, with a text as UTF-8. */
    public void setResult(String text) {
        setResult(text.getBytes(StandardCharsets.UTF_8));
    }

    /**
     * Reports progress as a short text, without waiting. A worker sends the latest value at most once a second. After
     * a receive, {@link #extend} sends it.
     */
    public void setProgress(String text) {
        String cut = text.substring(0, Math.min(text.length(), Wire.LIMIT_PROGRESS));
        if (!cut.isEmpty() && unsentProgress.getAndSet(cut) == null && renewer != null) {
            renewer.release();
        }
    }

    /** The value that an earlier attempt of this job has saved last, or else {@code initial}. */
    public <T> T loadCheckpoint(Class<T> type, T initial) {
        return record.checkpoint().length == 0 ? initial : Json.decode(record.checkpoint(), type);
    }

    /**
     * Stores a value of up to 4 KiB as JSON, which the next attempt gets, and renews the lease. If the worker is
     * stopping, it then throws {@link Later}, so that the job goes on in another worker.
     */
    public void saveCheckpoint(Object value) {
        requireServer();
        long lease = Math.max(Duration.between(record.leasedSince(), record.nextVisibleAt()).toMillis(), 1);
        settle(Outcome.checkpoint(Duration.ofMillis(lease), Json.encode(value).getBytes(StandardCharsets.UTF_8)));
        if (isStopping.getAsBoolean()) {
            throw new Later(Duration.ZERO);
        }
    }

    /** Deletes the message. */
    public void ack() {
        settle(Outcome.ACK);
    }

    /** Counts a failure. The queue's retry policy decides when the message is delivered again. */
    public void fail(String reason) {
        settle(Outcome.fail(reason, null));
    }

    /** Returns the message to the queue after a delay, without counting a failure. */
    public void release(Duration delay) {
        settle(Outcome.release(delay));
    }

    /** Moves the message to the dead-letter queue, or parks it if there is none. */
    public void reject(String reason) {
        settle(Outcome.reject(reason));
    }

    /** Makes the lease end after the given time from now. A worker does this by itself. */
    public void extend(Duration lease) {
        settle(Outcome.extend(lease));
    }

    /** The step of a transaction that acks the message. */
    public TxStep txAck() {
        return new TxStep(() -> new Wire.TxItem().queue(queue()).kind(Wire.TxKind.ACK)
                .settle(Settler.entry(this, Outcome.ACK)), this);
    }

    /**
     * Acks the message and runs the steps in one transaction. A worker then ignores how the handler ends. The ack takes
     * effect first, so a step can send a successor with the job's own dedup id. If a step fails, the exception's
     * {@code detail().item()} is its index; that of the ack is {@code steps.length}.
     */
    public void finish(TxStep... steps) {
        requireServer();
        try {
            client.tx(Stream.concat(Stream.of(txAck()), Stream.of(steps)).toArray(TxStep[]::new));
        } catch (HoldfastException e) {
            throw Errors.countingAckLast(e, steps.length);
        }
    }

    private void requireServer() {
        Errors.require(client != null, "a made-up message has no server; to test this call, send it and use drain");
    }

    private void settle(Outcome outcome) {
        requireServer();
        ownSettles.incrementAndGet();
        try {
            Settler.Result result = client.settler.settle(this, outcome);
            if (result.error() != null) {
                throw Errors.copy(result.error());
            }
            if (outcome.kind() != Wire.SettleKind.EXTEND) {
                ending = result;
            }
        } finally {
            ownSettles.decrementAndGet();
        }
    }

    @Override
    public String toString() {
        return "message " + id() + " of " + queue();
    }
}
