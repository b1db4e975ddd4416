package example.holdfast;

import example.holdfast.wire.Wire;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import java.util.Map;
import org.msgpack.core.MessagePack;
import org.msgpack.value.Value;
import org.msgpack.value.ValueFactory;

/** Checks a request against the cluster's level, because a node skips the fields that it does not know. */
final class Levels {
    /**
     * The level of an operation, a field or a queue attribute. Table 0 of {@link LevelTables} has the operations.
     *
     * @param key its number; 0 for a queue attribute, whose name is its key
     * @param highest the highest level of this rule and of those in its table
     * @param table the rules for what it contains; 0 if there are none
     */
    record Rule(int key, String name, int level, int highest, int table) {}

    private Levels() {}

    /** Returns the error for a request that needs more than {@code level}, or null. */
    static HoldfastException check(int operation, byte[] fields, long level) {
        Rule rule = level < LevelTables.NEEDED ? find(operation, fields, level) : null;
        if (rule == null) {
            return null;
        }
        String message = rule.name + " needs cluster level " + rule.level + ", but the cluster is at level " + level
                + ": upgrade all nodes, then run 'holdfast cluster upgrade'";
        return HoldfastException.of(Wire.Status.UNSUPPORTED, new Wire.ErrorDetail().message(message).element(rule.name));
    }

    private static Rule find(int operation, byte[] fields, long level) {
        for (Rule rule : LevelTables.TABLES[0]) {
            if (rule.key == operation && rule.highest > level) {
                try {
                    return find(rule, MessagePack.newDefaultUnpacker(fields).unpackValue(), level);
                } catch (IOException e) {
                    throw new UncheckedIOException(e); // The bytes come from the encoder.
                }
            }
        }
        return null;
    }

    /** Returns the rule of a value if that needs more than {@code level}, or else such a rule within it. */
    private static Rule find(Rule outer, Value value, long level) {
        if (outer.level > level) {
            return outer;
        }
        for (Value item : value.isArrayValue() ? value.asArrayValue().list() : List.of(value)) {
            Map<Value, Value> values = item.asMapValue().map();
            for (Rule rule : LevelTables.TABLES[outer.table]) {
                Value inner = rule.highest > level ? valueOf(rule, values) : null;
                Rule found = inner == null ? null : find(rule, inner, level);
                if (found != null) {
                    return found;
                }
            }
        }
        return null;
    }

    /** Returns null if the value is absent. A field that is false means the same as none. */
    private static Value valueOf(Rule rule, Map<Value, Value> values) {
        if (rule.key == 0) {
            return values.get(ValueFactory.newString(rule.name));
        }
        Value value = values.get(ValueFactory.newInteger(rule.key));
        return ValueFactory.newBoolean(false).equals(value) ? null : value;
    }
}
