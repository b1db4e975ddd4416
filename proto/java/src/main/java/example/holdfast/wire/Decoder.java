package example.holdfast.wire;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import org.msgpack.core.MessageFormat;
import org.msgpack.core.MessagePack;
import org.msgpack.core.MessageUnpacker;

/** Reads the values of one message. Text that is not UTF-8 gets replacement characters. */
final class Decoder {
    static {
        Buffers.preferPortable();
    }

    private final MessageUnpacker in;
    private final int size;

    Decoder(byte[] message, int offset) {
        size = message.length - offset;
        in = MessagePack.newDefaultUnpacker(message, offset, size);
    }

    int position() {
        return (int) in.getTotalReadBytes();
    }

    void expectArray(int length) throws IOException {
        if (in.unpackArrayHeader() != length) {
            throw new IOException("expected an array of " + length + " elements");
        }
    }

    void skip() throws IOException {
        in.skipValue();
    }

    boolean bool() throws IOException {
        return in.unpackBoolean();
    }

    long signed() throws IOException {
        return in.unpackLong();
    }

    long unsigned() throws IOException {
        return in.getNextFormat() == MessageFormat.UINT64 ? in.unpackBigInteger().longValue() : in.unpackLong();
    }

    byte[] bytes() throws IOException {
        int length = in.unpackBinaryHeader(); // also accepts str
        if (length > size) {
            throw new IOException("a value is longer than its message");
        }
        return in.readPayload(length);
    }

    String text() throws IOException {
        return new String(bytes(), StandardCharsets.UTF_8);
    }

    String id() throws IOException {
        return HexFormat.of().formatHex(bytes());
    }

    Instant time() throws IOException {
        return Instant.ofEpochMilli(signed());
    }

    Duration duration() throws IOException {
        return Duration.ofMillis(signed());
    }

    List<String> texts() throws IOException {
        List<String> texts = new ArrayList<>();
        for (int n = in.unpackArrayHeader(); n > 0; n--) {
            texts.add(text());
        }
        return texts;
    }

    Map<String, Object> values() throws IOException {
        Map<String, Object> values = new LinkedHashMap<>();
        for (int n = in.unpackMapHeader(); n > 0; n--) {
            values.put(text(), value());
        }
        return values;
    }

    private Object value() throws IOException {
        return switch (in.getNextFormat().getValueType()) {
            case BOOLEAN -> bool();
            case INTEGER -> unsigned();
            case FLOAT -> in.unpackDouble();
            case STRING -> text();
            case BINARY -> bytes();
            default -> {
                skip();
                yield null;
            }
        };
    }

    <R extends Fields> R record(Supplier<R> factory) throws IOException {
        R record = factory.get();
        for (int n = in.unpackMapHeader(); n > 0; n--) {
            int field = in.unpackInt();
            if (!in.tryUnpackNil()) {
                record.read(field, this);
            }
        }
        return record;
    }

    <R extends Fields> List<R> records(Supplier<R> factory) throws IOException {
        List<R> records = new ArrayList<>();
        for (int n = in.unpackArrayHeader(); n > 0; n--) {
            records.add(record(factory));
        }
        return records;
    }
}
