package example.holdfast;

import example.holdfast.wire.Wire;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Objects;
import java.util.function.Consumer;
import java.util.stream.Stream;

/** A message to send. It is immutable: each method returns a changed copy. */
public final class Outgoing {
    private final Outgoing parent;
    private final Consumer<Wire.SendEntry> change;

    private Outgoing(Outgoing parent, Consumer<Wire.SendEntry> change) {
        this.parent = parent;
        this.change = change;
    }

    /** A message with a copy of these bytes. */
    public static Outgoing bytes(byte[] body) {
        byte[] copy = body.clone();
        return new Outgoing(null, entry -> entry.body(copy));
    }

    /** A message with this text as UTF-8. */
    public static Outgoing text(String body) {
        byte[] bytes = body.getBytes(StandardCharsets.UTF_8);
        return new Outgoing(null, entry -> entry.body(bytes));
    }

    /** A message with this JSON text, and the attribute content-type. */
    public static Outgoing json(String body) {
        return text(body).attribute("content-type", "application/json");
    }

    /** Makes the message ready after this time, instead of the queue's delay. A negative delay counts as 0. */
    public Outgoing delay(Duration delay) {
        Duration checked = Time.atLeastZero(delay);
        return new Outgoing(this, entry -> entry.delay(checked));
    }

    /** Makes the message ready at this time, or at once if it has passed. */
    public Outgoing deliverAt(Instant time) {
        Objects.requireNonNull(time);
        return new Outgoing(this, entry -> entry.deliverAt(time));
    }

    /** Makes the message expire this long after it first becomes ready. */
    public Outgoing ttl(Duration ttl) {
        return new Outgoing(this, entry -> entry.ttl(ttl));
    }

    /** Adds a key by which the message can be found, rescheduled or cancelled. */
    public Outgoing key(String key) {
        Objects.requireNonNull(key);
        return new Outgoing(this, entry -> entry.keys(Stream.concat(entry.keys().stream(), Stream.of(key)).toList()));
    }

    /** Puts the message in a group, whose messages are delivered in order. */
    public Outgoing group(String group) {
        return new Outgoing(this, entry -> entry.group(group));
    }

    /** Sets the label that receivers and subscriptions filter by. */
    public Outgoing tag(String tag) {
        return new Outgoing(this, entry -> entry.tag(tag));
    }

    /** Makes the queue drop later messages with the same id, within its dedup_window. */
    public Outgoing dedupId(String id) {
        return new Outgoing(this, entry -> entry.dedupId(id));
    }

    /** Sets the priority, from 1 (delivered first) to 16. */
    public Outgoing priority(int priority) {
        return new Outgoing(this, entry -> entry.priority(priority));
    }

    /**
     * Gives the message its own waits between attempts, instead of the queue's. Set only the options whose names begin
     * with {@code retry}.
     */
    public Outgoing retryPolicy(QueueOptions options) {
        var policy = new LinkedHashMap<String, Object>();
        options.values.forEach(
                (name, value) -> policy.put(name.equals("retry") ? "policy" : name.replaceFirst("^retry_", ""), value));
        return new Outgoing(this, entry -> entry.retryPolicy(policy));
    }

    /** Makes the message a part of a bundle, which must be open or closed. With null, this has no effect. */
    public Outgoing partOf(Bundle bundle) {
        if (bundle == null) {
            return this;
        }
        return new Outgoing(this, entry -> entry.bundle(bundle.name()).bundleQueue(bundle.queue()));
    }

    /** Adds a named value: null, a boolean, a primitive number, a String or a byte array. */
    public Outgoing attribute(String name, Object value) {
        Objects.requireNonNull(name);
        Object copy = value instanceof byte[] bytes ? bytes.clone() : value;
        return new Outgoing(this, entry -> {
            if (entry.attributes().isEmpty()) {
                entry.attributes(new LinkedHashMap<>());
            }
            entry.attributes().put(name, copy);
        });
    }

    Wire.SendEntry entry() {
        Wire.SendEntry entry = parent == null ? new Wire.SendEntry() : parent.entry();
        change.accept(entry);
        return entry;
    }
}
