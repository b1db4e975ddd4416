package example.holdfast.wire;

import java.nio.ByteBuffer;
import org.msgpack.core.MessagePack;

/** Chooses the buffers of msgpack-core. Its default ones use sun.misc.Unsafe, for which the JVM prints a warning. */
final class Buffers {
    private static final String PORTABLE = "msgpack.universal-buffer";

    private Buffers() {}

    /**
     * msgpack-core reads the property once, at its first use in the JVM. Its portable buffers cannot wrap a direct
     * ByteBuffer. The others can do so only if java.nio is opened, so a program that has opened it keeps them.
     */
    static void preferPortable() {
        if (!ByteBuffer.class.getModule().isOpen("java.nio", MessagePack.class.getModule())) {
            System.getProperties().putIfAbsent(PORTABLE, "true");
        }
    }
}
