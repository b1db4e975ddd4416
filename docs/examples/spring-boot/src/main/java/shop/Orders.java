package shop;

import example.holdfast.Holdfast;
import example.holdfast.Message;
import example.holdfast.Outgoing;
import java.util.Map;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;
import tools.jackson.databind.json.JsonMapper;

@RestController
class Orders {
    record Job(long order) {}

    private final Holdfast.Queue queue;
    private final JdbcClient database;
    private final JsonMapper json;
    private final RestClient payments;

    Orders(Holdfast.Queue queue, JdbcClient database, JsonMapper json, @Value("${payments.url}") String paymentsUrl) {
        this.queue = queue;
        this.database = database;
        this.json = json;
        payments = RestClient.create(paymentsUrl);
    }

    @PostMapping("/orders/{order}")
    @ResponseStatus(HttpStatus.ACCEPTED)
    void place(@PathVariable long order) {
        queue.send(Outgoing.json(json.writeValueAsString(new Job(order))).dedupId(String.valueOf(order)));
    }

    @GetMapping("/orders/{order}")
    Map<String, Boolean> show(@PathVariable long order) {
        var row = database.sql("SELECT id FROM paid WHERE id = ?").param(order).query(Long.class).optional();
        return Map.of("paid", row.isPresent());
    }

    /** A job can run twice, so both steps are idempotent. */
    void charge(Message message) {
        long order = json.readValue(message.body(), Job.class).order();
        payments.put().uri("/charges/{order}", order).retrieve().toBodilessEntity();
        database.sql("MERGE INTO paid VALUES (?)").param(order).update();
    }
}
