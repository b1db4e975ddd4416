package example.holdfast.testing;

import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.atomic.AtomicInteger;

/** Lists the test nodes, so that clients can prefer them to a real cluster. It is public only for the client's use. */
public final class RunningNodes {
    static final ConcurrentLinkedDeque<String> ADDRESSES = new ConcurrentLinkedDeque<>();
    /** The running test classes that have the extension. */
    static final AtomicInteger TEST_CLASSES = new AtomicInteger();

    private RunningNodes() {}

    /** Returns {@code preferred} if that is a test node, otherwise the newest one, or null if none is running. */
    public static String choose(String preferred) {
        return ADDRESSES.contains(preferred) ? preferred : ADDRESSES.peekLast();
    }

    /** Whether a class with {@link HoldfastServer} is running, possibly between two of its tests. */
    public static boolean areExpected() {
        return TEST_CLASSES.get() > 0;
    }
}
