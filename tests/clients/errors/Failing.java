import com.fasterxml.jackson.databind.ObjectMapper;
import example.holdfast.Handler;
import example.holdfast.Holdfast;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.concurrent.CompletableFuture;

/** The handler of this worker fails in the way that its job names. See test_names.py. */
public final class Failing {
    private Failing() {}

    static void sync(String status, String number) {
        try {
            URI.create(System.getenv("SERVICE") + "/" + status + "/" + number).toURL().openStream().close();
        } catch (IOException error) {
            throw new UncheckedIOException("sync failed", error);
        }
    }

    static void execute(String sql) throws SQLException {
        try (Connection database = DriverManager.getConnection("jdbc:h2:mem:");
                Statement statement = database.createStatement()) {
            statement.execute("CREATE TABLE orders (id INT PRIMARY KEY, amount INT NOT NULL)");
            statement.execute(sql);
        }
    }

    static void fail(String way, String number) throws Exception {
        switch (way) {
            case "wrapped401" -> sync("401", number);
            case "wrapped503" -> sync("503", number);
            case "future" -> CompletableFuture.runAsync(() -> sync("429", number)).join();
            case "column" -> execute("SELECT plan FROM orders WHERE id = " + number);
            case "otherStatement" -> execute("DELETE FROM orders WHERE plan = " + number);
            case "null" -> execute("INSERT INTO orders VALUES (" + number + ", NULL)");
            default -> new ObjectMapper().readValue("[\"x" + number + "\"]", int[].class);
        }
    }

    public static void main(String[] args) {
        try (Holdfast client = Holdfast.builder().build()) {
            Handler handler = message -> fail(message.text().split(" ")[0], message.text().split(" ")[1]);
            client.serve(client.queue(args[0]).worker(handler));
        }
    }
}
