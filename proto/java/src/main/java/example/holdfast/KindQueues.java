package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.function.Supplier;

/** The queues of kinds, which are created when they are needed. */
final class KindQueues {
    private KindQueues() {}

    /** Creates the missing ones with a history, so that statuses and results work. The others stay as they are. */
    static void create(Holdfast client, Collection<String> queues) {
        var history = new QueueOptions().keepFinished(Duration.ofDays(1)).values;
        for (String name : new LinkedHashSet<>(queues)) {
            var request = new Wire.QueueCreateRequest().queue(name).attributes(history);
            client.ops().queueCreate(request.ensure(true).reserve(true));
        }
    }

    /** Makes a call, and repeats it after creating these queues if one was missing. */
    static <T> T with(Holdfast client, Collection<String> queues, Supplier<T> call) {
        try {
            return call.get();
        } catch (HoldfastException.QueueNotFound e) {
            if (queues.isEmpty()) {
                throw e;
            }
            create(client, queues);
            return call.get();
        }
    }
}
