package example.holdfast;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonDeserializer;
import com.google.gson.JsonElement;
import com.google.gson.JsonNull;
import com.google.gson.JsonParseException;
import com.google.gson.JsonPrimitive;
import com.google.gson.JsonSerializer;
import com.google.gson.Strictness;
import com.google.gson.annotations.SerializedName;
import com.google.gson.reflect.TypeToken;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.format.DateTimeFormatter;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;

/**
 * Arguments, results and checkpoints as JSON. Gson leaves a missing field null, and does not name the field in every
 * error, so this class checks records itself. It ignores unknown fields, so that a release can add or remove one.
 */
final class Json {
    /** A value does not have its type. The text leaves the value out, because errors are logged and grouped. */
    static final class Mismatch extends IllegalArgumentException {
        private static final long serialVersionUID = 1;

        Mismatch(String path, String problem) {
            super((path.isEmpty() ? "it " : "the field " + path.substring(1) + " ") + problem);
        }
    }

    private record Component(String name, Type type) {}

    private static final Map<Class<?>, Function<String, Object>> FROM_TEXT = Map.of(
            Instant.class, text -> OffsetDateTime.parse(text).toInstant(), OffsetDateTime.class, OffsetDateTime::parse,
            LocalDateTime.class, LocalDateTime::parse, LocalDate.class, LocalDate::parse,
            LocalTime.class, LocalTime::parse);

    private static final Gson GSON = newGson();

    private static final ClassValue<List<Component>> COMPONENTS = new ClassValue<>() {
        @Override
        protected List<Component> computeValue(Class<?> type) {
            return Arrays.stream(type.getDeclaredFields()).filter(field -> !Modifier.isStatic(field.getModifiers()))
                    .map(field -> new Component(nameOf(field), field.getGenericType())).toList();
        }
    };

    private Json() {}

    private static Gson newGson() {
        GsonBuilder builder = new GsonBuilder().serializeNulls().disableHtmlEscaping().setStrictness(Strictness.STRICT);
        FROM_TEXT.forEach((type, parse) -> builder
                .registerTypeAdapter(type, (JsonSerializer<Object>) (value, t, c) -> new JsonPrimitive(textOf(value)))
                .registerTypeAdapter(type, (JsonDeserializer<Object>) (json, t, c) -> parse.apply(json.getAsString())));
        return builder.registerTypeAdapterFactory(new OptionalAdapters()).create();
    }

    /** The {@code toString} of these types omits the seconds of a full minute, which RFC 3339 and Go require. */
    private static String textOf(Object value) {
        return switch (value) {
            case OffsetDateTime time -> time.format(DateTimeFormatter.ISO_OFFSET_DATE_TIME);
            case LocalDateTime time -> time.format(DateTimeFormatter.ISO_LOCAL_DATE_TIME);
            case LocalTime time -> time.format(DateTimeFormatter.ISO_LOCAL_TIME);
            default -> value.toString();
        };
    }

    private static String nameOf(Field field) {
        SerializedName renamed = field.getAnnotation(SerializedName.class);
        return renamed != null ? renamed.value() : field.getName();
    }

    static String encode(Object value) {
        return GSON.toJson(value);
    }

    /** Throws {@link Mismatch}. An empty text counts as an empty object. */
    static <T> T decode(byte[] bytes, Class<T> type) {
        String text = new String(bytes, StandardCharsets.UTF_8);
        JsonElement json;
        try {
            json = GSON.fromJson(text.isBlank() ? "{}" : text, JsonElement.class);
        } catch (JsonParseException e) {
            throw new Mismatch("", "is not JSON");
        }
        check(json, type, "");
        try {
            return GSON.fromJson(json, type);
        } catch (RuntimeException e) { // such as the exception of a record's constructor
            throw new Mismatch("", "is invalid: " + (e.getCause() != null ? e.getCause() : e).getMessage());
        }
    }

    private static void check(JsonElement json, Type type, String path) {
        Class<?> raw = TypeToken.get(type).getRawType();
        Type[] parameters = type instanceof ParameterizedType generic ? generic.getActualTypeArguments() : new Type[0];
        if (json.isJsonNull() && !raw.isPrimitive()) {
            return;
        }
        if (raw.isRecord() && json.isJsonObject()) {
            for (Component component : COMPONENTS.get(raw)) {
                String place = path + "." + component.name();
                if (!json.getAsJsonObject().has(component.name())) {
                    if (TypeToken.get(component.type()).getRawType() != Optional.class) {
                        throw new Mismatch(place, "is missing");
                    }
                    json.getAsJsonObject().add(component.name(), JsonNull.INSTANCE);
                }
                check(json.getAsJsonObject().get(component.name()), component.type(), place);
            }
        } else if (raw == Optional.class && parameters.length == 1) {
            check(json, parameters[0], path);
        } else if (Collection.class.isAssignableFrom(raw) && parameters.length == 1 && json.isJsonArray()) {
            for (int i = 0; i < json.getAsJsonArray().size(); i++) {
                check(json.getAsJsonArray().get(i), parameters[0], path + "." + i);
            }
        } else if (Map.class.isAssignableFrom(raw) && parameters.length == 2 && json.isJsonObject()) {
            json.getAsJsonObject().asMap().forEach((key, value) -> check(value, parameters[1], path + "." + key));
        } else if (!fits(json, type)) {
            throw new Mismatch(path, "must be of the type " + raw.getSimpleName());
        }
    }

    /** Gson converts between strings, numbers and booleans, cuts fractions, and makes an unknown enum constant null. */
    private static boolean fits(JsonElement json, Type type) {
        try {
            Object value = GSON.fromJson(json, type);
            if (value instanceof Long || value instanceof Integer || value instanceof Short || value instanceof Byte) {
                long exact = json.getAsBigDecimal().longValueExact();
                return json.getAsJsonPrimitive().isNumber() && exact == ((Number) value).longValue();
            }
            if (value instanceof Boolean) {
                return json.getAsJsonPrimitive().isBoolean();
            }
            return value instanceof String ? json.getAsJsonPrimitive().isString() : value != null;
        } catch (RuntimeException e) {
            return false;
        }
    }
}
