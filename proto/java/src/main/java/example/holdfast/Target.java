package example.holdfast;

import java.util.Objects;

/** Selects a job by its id or key. */
public final class Target {
    /** One of these two is null. */
    final String id;
    final String key;
    /** Only for the cancel of a kind, and otherwise null. */
    final String tag;

    private Target(String id, String key, String tag) {
        this.id = id;
        this.key = key;
        this.tag = tag;
    }

    /** With a key, it selects only the jobs of this kind. */
    Target ofKind(String name) {
        return id != null ? this : new Target(null, key, name);
    }

    /** The job with this id. */
    public static Target id(String id) {
        return new Target(Objects.requireNonNull(id), null, null);
    }

    /**
     * The jobs that were sent with this key. If there are several, a status is that of the oldest one that has not
     * ended, or else of the one that ended last.
     */
    public static Target key(String key) {
        return new Target(null, Objects.requireNonNull(key), null);
    }
}
