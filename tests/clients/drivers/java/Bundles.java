import com.google.gson.JsonObject;
import example.holdfast.Bundle;
import example.holdfast.BundleOptions;
import example.holdfast.Holdfast;
import example.holdfast.Outgoing;
import example.holdfast.wire.Wire;
import java.util.List;
import java.util.Map;

/** The command bundle. */
final class Bundles {
    /** It makes the handles of the bundles that messages name. */
    static volatile Holdfast client;

    private Bundles() {}

    static Map<String, Object> run(Holdfast.Queue queue, Outgoing finalJob, JsonObject c) {
        Bundle bundle = queue.bundle(Values.text(c, "name"));
        switch (Values.text(c, "action")) {
            case "open" -> {
                BundleOptions options = new BundleOptions();
                if (c.has("on_dead") && Values.text(c, "on_dead").equals("require_success")) {
                    options.requireSuccess();
                } else if (c.has("on_dead")) {
                    options.onDead(Wire.BundleOnDead.CONTINUE);
                }
                if (c.has("close_within_ms")) {
                    options.closeWithin(Values.millis(c, "close_within_ms"));
                }
                return Map.of("created", bundle.open(options));
            }
            case "close" -> {
                if (c.has("message")) {
                    bundle.close(finalJob);
                } else {
                    bundle.closeWithoutJob();
                }
            }
            case "cancel" -> bundle.cancel();
            case "release" -> bundle.release();
            case "parts" -> {
                return Map.of("parts", bundle.parts(Values.number(c, "limit")).stream()
                        .map(part -> List.<Object>of(part.id(), part.queue(), part.isDead())).toList());
            }
            case "list" -> {
                var bundles = queue.bundles(bundle.name(), Values.number(c, "limit"));
                return Map.of("bundles", bundles.stream().map(Bundles::describe).toList());
            }
            default -> {
                return describe(bundle.status());
            }
        }
        return Map.of();
    }

    private static Map<String, Object> describe(Wire.BundleInfo b) {
        return Map.of("name", b.bundle(), "state", b.state().name().toLowerCase(),
                "counts", List.of(b.total(), b.pending(), b.succeeded(), b.dead(), b.removed()));
    }
}
