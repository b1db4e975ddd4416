package example.holdfast;

import com.google.gson.Gson;
import com.google.gson.TypeAdapter;
import com.google.gson.TypeAdapterFactory;
import com.google.gson.reflect.TypeToken;
import com.google.gson.stream.JsonReader;
import com.google.gson.stream.JsonWriter;
import java.io.IOException;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.util.Optional;

/** Lets Gson write an {@link Optional} as its value, or as null. */
final class OptionalAdapters implements TypeAdapterFactory {
    @Override
    @SuppressWarnings("unchecked")
    public <T> TypeAdapter<T> create(Gson gson, TypeToken<T> token) {
        if (token.getRawType() != Optional.class) {
            return null;
        }
        Type type = token.getType() instanceof ParameterizedType of ? of.getActualTypeArguments()[0] : Object.class;
        var content = (TypeAdapter<Object>) gson.getAdapter(TypeToken.get(type));
        return (TypeAdapter<T>) new TypeAdapter<Optional<?>>() {
            @Override
            public void write(JsonWriter out, Optional<?> value) throws IOException {
                content.write(out, value == null ? null : value.orElse(null));
            }

            @Override
            public Optional<?> read(JsonReader in) throws IOException {
                return Optional.ofNullable(content.read(in));
            }
        };
    }
}
