import example.holdfast.Holdfast;
import example.holdfast.Outgoing;
import example.holdfast.QueueOptions;
import example.holdfast.SendResult;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/**
 * A service writes its messages to an outbox table, in the same database transaction as its other changes. A relay
 * sends the rows and then deletes them. The row id is the dedup id, so a relay that crashes between the two steps
 * stores nothing twice. The example needs com.h2database:h2 on the class path.
 */
public class Outbox {
    public static void main(String[] arguments) throws SQLException {
        try (Holdfast client = Holdfast.builder().build();
                var database = DriverManager.getConnection("jdbc:h2:mem:shop");
                Statement sql = database.createStatement()) {
            // The ids must never be reused.
            sql.execute("CREATE TABLE outbox (id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body VARCHAR)");
            sql.execute("INSERT INTO outbox (body) VALUES ('order placed'), ('order paid'), ('order shipped')");
            Holdfast.Queue events = client.queue("events");
            // The window has to be longer than the longest outage of the relay.
            events.ensure(new QueueOptions().dedupWindow(Duration.ofDays(1)));

            database.setAutoCommit(false);
            relay(sql, events);
            database.rollback(); // as if the relay had crashed before its commit
            relay(sql, events);
            database.commit();
            System.out.println(events.stats().ready() + " messages stored");
        }
    }

    static void relay(Statement sql, Holdfast.Queue queue) throws SQLException {
        List<Long> ids = new ArrayList<>();
        List<Outgoing> batch = new ArrayList<>();
        try (ResultSet rows = sql.executeQuery("SELECT id, body FROM outbox ORDER BY id LIMIT 256")) {
            while (rows.next()) {
                ids.add(rows.getLong("id"));
                batch.add(Outgoing.text(rows.getString("body")).dedupId("outbox-" + rows.getLong("id")));
            }
        }
        List<SendResult> results = queue.sendBatch(batch);
        try (PreparedStatement delete = sql.getConnection().prepareStatement("DELETE FROM outbox WHERE id = ?")) {
            for (int i = 0; i < ids.size(); i++) {
                if (results.get(i).error() == null) { // the others stay for the next round
                    delete.setLong(1, ids.get(i));
                    delete.executeUpdate();
                }
            }
        }
    }
}
