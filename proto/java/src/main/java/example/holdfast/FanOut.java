package example.holdfast;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** How many separate publishes to one topic may share a request: see "Rules for clients" in docs/protocol.md. */
final class FanOut {
    private static final int COPIES = 1024; // in one request, because all other changes wait meanwhile
    private static final long PRESUMED_COPIES = 64; // of one message, until a response tells
    private static final int TOPICS = 1024; // that are remembered

    private final Map<String, Long> copies = new ConcurrentHashMap<>();

    int most(String topic) {
        return (int) Math.max(COPIES / copies.getOrDefault(topic, PRESUMED_COPIES), 1);
    }

    /** Takes the results of the topic's last response. */
    void learn(String topic, List<SendResult> results) {
        if (copies.size() > TOPICS) {
            copies.clear();
        }
        copies.put(topic, results.stream().mapToLong(SendResult::copies).reduce(1, Math::max));
    }
}
