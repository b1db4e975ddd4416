package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.Objects;

/** The options of {@link Bundle#open(BundleOptions)}. */
public final class BundleOptions {
    Wire.BundleOnDead onDead = Wire.BundleOnDead.WAIT;
    Duration closeWithin;

    /** Whether a dead part holds the final job back. The default is WAIT, which means that it does. */
    public BundleOptions onDead(Wire.BundleOnDead rule) {
        onDead = Objects.requireNonNull(rule);
        return this;
    }

    /** The final job is sent only if every part has succeeded, or after {@link Bundle#release}. */
    public BundleOptions requireSuccess() {
        return onDead(Wire.BundleOnDead.REQUIRE_SUCCESS);
    }

    /** The bundle is abandoned unless it is closed within this time. The default is a day. */
    public BundleOptions closeWithin(Duration time) {
        closeWithin = time;
        return this;
    }
}
