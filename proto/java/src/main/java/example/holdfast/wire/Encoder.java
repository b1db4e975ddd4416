package example.holdfast.wire;

import java.io.IOException;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.msgpack.core.MessageBufferPacker;
import org.msgpack.core.MessagePack;

/** Writes the fields of records. Each method leaves out a field whose value is null. */
final class Encoder {
    static {
        Buffers.preferPortable();
    }

    private static final MessagePack.PackerConfig CONFIG = new MessagePack.PackerConfig().withBufferSize(1024);

    private final MessageBufferPacker out = CONFIG.newBufferPacker();

    byte[] toBytes() {
        return out.toByteArray();
    }

    void begin(Object[] values) throws IOException {
        int present = 0;
        for (Object value : values) {
            present += value == null ? 0 : 1;
        }
        out.packMapHeader(present);
    }

    private boolean key(int field, Object value) throws IOException {
        if (value != null) {
            out.packInt(field);
        }
        return value != null;
    }

    private void simple(int field, Object value) throws IOException {
        if (key(field, value)) {
            value(value);
        }
    }

    void bool(int field, Boolean value) throws IOException {
        simple(field, value);
    }

    void signed(int field, Long value) throws IOException {
        simple(field, value);
    }

    void unsigned(int field, Long value) throws IOException {
        if (value == null || value >= 0) {
            simple(field, value);
        } else {
            out.packInt(field).packBigInteger(new BigInteger(Long.toUnsignedString(value)));
        }
    }

    void text(int field, String value) throws IOException {
        simple(field, value);
    }

    void bytes(int field, byte[] value) throws IOException {
        simple(field, value);
    }

    void id(int field, String value) throws IOException {
        String digits = value == null ? null : value.replace("-", ""); // SQS shows an id like a UUID.
        if (digits != null && !digits.matches("\\p{XDigit}{32}")) {
            throw new IllegalArgumentException("\"" + value + "\" is not a message id of 32 hex digits");
        }
        simple(field, digits == null ? null : HexFormat.of().parseHex(digits));
    }

    void time(int field, Instant value) throws IOException {
        simple(field, value == null ? null : value.toEpochMilli());
    }

    void duration(int field, Duration value) throws IOException {
        simple(field, value);
    }

    void texts(int field, List<String> values) throws IOException {
        if (key(field, values)) {
            out.packArrayHeader(values.size());
            for (String value : values) {
                value(value);
            }
        }
    }

    void values(int field, Map<String, Object> values) throws IOException {
        if (key(field, values)) {
            out.packMapHeader(values.size());
            for (Map.Entry<String, Object> entry : values.entrySet()) {
                value(entry.getKey());
                value(entry.getValue());
            }
        }
    }

    void record(int field, Fields value) throws IOException {
        if (key(field, value)) {
            value.write(this);
        }
    }

    void records(int field, List<? extends Fields> values) throws IOException {
        if (key(field, values)) {
            out.packArrayHeader(values.size());
            for (Fields value : values) {
                value.write(this);
            }
        }
    }

    private void value(Object value) throws IOException {
        if (value == null) {
            out.packNil();
        } else if (value instanceof String text) {
            byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
            out.packRawStringHeader(bytes.length).writePayload(bytes);
        } else if (value instanceof byte[] bytes) {
            out.packBinaryHeader(bytes.length).writePayload(bytes);
        } else if (value instanceof Boolean flag) {
            out.packBoolean(flag);
        } else if (value instanceof Long || value instanceof Integer || value instanceof Short
                || value instanceof Byte) {
            out.packLong(((Number) value).longValue());
        } else if (value instanceof Double || value instanceof Float) {
            out.packDouble(((Number) value).doubleValue());
        } else if (value instanceof Duration duration) {
            out.packLong(duration.plusNanos(999_999).toMillis()); // rounded up, since 0 often means "no limit"
        } else {
            throw new IllegalArgumentException("an attribute cannot be a " + value.getClass().getName());
        }
    }
}
