package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Instant;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.function.Function;

/** What {@code example.holdfast.testing} needs from this package. It is public only for that use. */
public final class TestAccess {
    private TestAccess() {}

    /** Starts a worker whose handlers run wherever the executor's tasks are run. */
    public static Worker startOn(WorkerBuilder builder, Executor executor) {
        builder.executor = task -> executor.execute(() -> {
            try {
                task.run();
            } finally {
                Allowance.CURRENT.remove(); // The thread's later sends are not those of a handler.
            }
        });
        return builder.start();
    }

    /** Creates the missing queues of the kinds that have a handler. */
    public static void createQueues(Holdfast client, Jobs jobs) {
        KindQueues.create(client, jobs.queues());
    }

    /** The worker of the kinds of one queue, which {@code build} makes from their handler. */
    public static WorkerBuilder worker(Jobs jobs, String queue, Function<Handler, WorkerBuilder> build) {
        return jobs.testWorker(queue, build);
    }

    /** The first delivery of a message that no server has. */
    public static Message message(Outgoing outgoing) {
        Wire.SendEntry entry = outgoing.entry();
        var record = new Wire.Message().id(UUID.randomUUID().toString().replace("-", "")).body(entry.body())
                .attributes(entry.attributes()).keys(entry.keys()).tag(entry.tag()).group(entry.group())
                .sentAt(Instant.now()).deliveries(1);
        return new Message(null, "test", record);
    }

    /** The result that the handler has set, or null. */
    public static byte[] result(Message message) {
        return message.result;
    }
}
