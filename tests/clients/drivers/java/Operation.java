import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import example.holdfast.Ops;
import example.holdfast.wire.Fields;
import example.holdfast.wire.Reply;
import example.holdfast.wire.Wire;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.HexFormat;

/** Calls the method of Ops that has the name of a protocol operation. */
final class Operation {
    private Operation() {}

    static void call(Ops ops, String name, JsonObject fields) {
        try {
            Method method = method(Ops.class, name);
            Object request = method.getParameterTypes()[0].getConstructor().newInstance();
            for (String key : fields.keySet()) {
                Method setter = method(request.getClass(), key);
                setter.invoke(request, value(setter.getParameterTypes()[0], fields.get(key)));
            }
            method.invoke(ops, request);
        } catch (InvocationTargetException e) {
            throw (RuntimeException) e.getCause();
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    /** The fields are given as msgpack in hex. */
    static void sendPacked(Ops ops, String name, String packed) {
        try {
            Method method = method(Ops.class, name);
            var request = (Fields) method.getParameterTypes()[0].getConstructor().newInstance();
            method.invoke(ops, new Reply(0, Wire.Status.OK, 0, HexFormat.of().parseHex(packed), 0).decode(request));
        } catch (InvocationTargetException e) {
            throw (RuntimeException) e.getCause();
        } catch (ReflectiveOperationException | IOException e) {
            throw new IllegalStateException(e);
        }
    }

    private static Method method(Class<?> owner, String name) {
        return Arrays.stream(owner.getMethods())
                .filter(m -> m.getParameterCount() == 1 && m.getName().equalsIgnoreCase(name.replace("_", "")))
                .findFirst().orElseThrow();
    }

    private static Object value(Class<?> type, JsonElement json) throws ReflectiveOperationException {
        if (type.isEnum()) {
            return type.getMethod("of", long.class).invoke(null, json.getAsLong());
        }
        return type == byte[].class ? HexFormat.of().parseHex(json.getAsString()) : json.getAsString();
    }
}
