import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import example.holdfast.FinishedOptions;
import example.holdfast.HoldfastException;
import example.holdfast.Message;
import example.holdfast.Outgoing;
import example.holdfast.QueueOptions;
import example.holdfast.SendResult;
import example.holdfast.Target;
import example.holdfast.wire.Wire;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;

/** The JSON forms of the driver protocol. */
final class Values {
    static final HexFormat HEX = HexFormat.of();

    private Values() {}

    static String text(JsonObject object, String name) {
        return object.has(name) ? object.get(name).getAsString() : null;
    }

    static int number(JsonObject object, String name) {
        return object.has(name) ? object.get(name).getAsInt() : 0;
    }

    static boolean flag(JsonObject object, String name) {
        return object.has(name) && object.get(name).getAsBoolean();
    }

    static Duration millis(JsonObject object, String name) {
        return Duration.ofMillis(object.has(name) ? object.get(name).getAsLong() : 0);
    }

    static Outgoing outgoing(JsonElement element) {
        JsonObject m = element.getAsJsonObject();
        Outgoing out = Outgoing.bytes(HEX.parseHex(text(m, "body")))
                .tag(text(m, "tag")).group(text(m, "group")).dedupId(text(m, "dedup_id"));
        out = m.has("key") ? out.key(text(m, "key")) : out;
        out = m.has("priority") ? out.priority(number(m, "priority")) : out;
        out = m.has("delay_ms") ? out.delay(millis(m, "delay_ms")) : out;
        if (m.has("retry_ms")) {
            out = out.retryPolicy(new QueueOptions().retry("fixed").retryInitial(millis(m, "retry_ms")));
        }
        if (m.has("bundle")) {
            JsonArray names = m.getAsJsonArray("bundle");
            out = out.partOf(Bundles.client.queue(names.get(0).getAsString()).bundle(names.get(1).getAsString()));
        }
        for (JsonElement attribute : m.has("attributes") ? m.getAsJsonArray("attributes") : new JsonArray()) {
            JsonArray parts = attribute.getAsJsonArray();
            String value = parts.get(2).getAsString();
            out = out.attribute(parts.get(0).getAsString(), switch (parts.get(1).getAsString()) {
                case "bool" -> Boolean.valueOf(value);
                case "int" -> Long.valueOf(value);
                case "float" -> Double.valueOf(value);
                case "text" -> new String(HEX.parseHex(value), StandardCharsets.UTF_8);
                case "bytes" -> HEX.parseHex(value);
                default -> null;
            });
        }
        return out;
    }

    static Target target(JsonObject c) {
        return c.has("job") ? Target.id(text(c, "job")) : Target.key(text(c, "key"));
    }

    static FinishedOptions finished(JsonObject c) {
        FinishedOptions options = new FinishedOptions().key(text(c, "key"));
        if (c.has("state")) {
            options.state(Wire.JobState.valueOf(text(c, "state").toUpperCase()));
        }
        if (c.has("before_ms")) {
            options.before(Instant.ofEpochMilli(c.get("before_ms").getAsLong()));
        }
        return c.has("limit") ? options.limit(number(c, "limit")) : options;
    }

    static Map<String, Object> describe(Wire.Job job) {
        return Map.of("id", job.id(), "state", job.state().name().toLowerCase(), "progress", job.progress(),
                "result", new String(job.result(), StandardCharsets.UTF_8), "attempts", job.attempts().size());
    }

    static String receipt(Message message) {
        return HEX.formatHex(message.details().receipt());
    }

    static Map<String, Object> describe(Message message) {
        var attributes = message.attributes().entrySet().stream().map(e -> describe(e.getKey(), e.getValue())).toList();
        Map<String, Object> described = new HashMap<>(Map.of(
                "id", message.id(), "receipt", receipt(message), "body", HEX.formatHex(message.body()),
                "attributes", attributes, "deliveries", message.deliveries(), "failures", message.failures()));
        if (message.bundle() != null) {
            described.put("bundle", List.of(message.bundle().queue(), message.bundle().name()));
        }
        var counts = message.bundleCounts();
        if (counts != null) {
            described.put("bundle_counts",
                    List.<Object>of(counts.bundle(), counts.succeeded(), counts.dead(), counts.removed()));
        }
        return described;
    }

    private static List<String> describe(String name, Object value) {
        if (value == null) {
            return List.of(name, "nil", "");
        } else if (value instanceof String text) {
            return List.of(name, "text", HEX.formatHex(text.getBytes(StandardCharsets.UTF_8)));
        } else if (value instanceof byte[] bytes) {
            return List.of(name, "bytes", HEX.formatHex(bytes));
        }
        return List.of(name, value instanceof Long ? "int" : value instanceof Double ? "float" : "bool", "" + value);
    }

    static Map<String, Object> describe(SendResult result) {
        return result.error() == null ? Map.of("id", result.id()) : Map.of("error", describe(result.error()));
    }

    static Map<String, Object> describe(HoldfastException error) {
        return Map.of("status", error.getClass().getSimpleName(), "message", error.detail().message(),
                "element", error.detail().element());
    }
}
