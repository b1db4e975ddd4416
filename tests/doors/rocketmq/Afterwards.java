import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/**
 * "produce" schedules a message, ends two transactions, leaves two open, and exits. "consume" runs afterwards: a push
 * consumer and a simple consumer in two new groups get the scheduled message at its time, and a new producer is asked
 * about the open transactions. It prints "half" when both consumers have started.
 *
 * usage: java -cp CLIENT Afterwards ENDPOINTS KEY SECRET produce|consume
 */
public class Afterwards {
    static final String TIMERS = "timers-java";
    static final String PAYMENTS = "payments-java";
    static final ClientServiceProvider provider = ClientServiceProvider.loadService();
    static ClientConfiguration configuration;

    static MessageBuilder message(String topic, String body) {
        return provider.newMessageBuilder().setTopic(topic).setBody(body.getBytes(StandardCharsets.UTF_8));
    }

    static String text(MessageView message) {
        return StandardCharsets.UTF_8.decode(message.getBody()).toString();
    }

    static long lateness(MessageView message) {
        return System.currentTimeMillis() - message.getDeliveryTimestamp().get();
    }

    static boolean produce() throws Exception {
        Producer producer = provider.newProducerBuilder().setClientConfiguration(configuration)
            .setTopics(TIMERS, PAYMENTS).setTransactionChecker(message -> TransactionResolution.UNKNOWN).build();
        for (String body : List.of("failed", "paid", "open, failed", "open, paid")) {
            Transaction transaction = producer.beginTransaction();
            producer.send(message(PAYMENTS, body).build(), transaction);
            if (body.equals("paid")) {
                transaction.commit();
            } else if (body.equals("failed")) {
                transaction.rollback();
            }
        }
        // The consumers need about as long to start as this program did, however busy the machine is.
        long delay = 10000 + 4 * ManagementFactory.getRuntimeMXBean().getUptime();
        producer.send(message(TIMERS, "timer").setDeliveryTimestamp(System.currentTimeMillis() + delay).build());
        return true;
    }

    static SimpleConsumer simpleConsumer(String topic) throws Exception {
        return provider.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup("new-simple")
            .setAwaitDuration(Duration.ofSeconds(2)).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .build();
    }

    static List<MessageView> receive(SimpleConsumer consumer, int count) throws Exception {
        List<MessageView> messages = new ArrayList<>();
        long end = System.currentTimeMillis() + 2 * Day.PATIENCE_MS;
        while (messages.size() < count && System.currentTimeMillis() < end) {
            messages.addAll(consumer.receive(16, Duration.ofMinutes(10)));
        }
        return messages;
    }

    static boolean consume() throws Exception {
        CompletableFuture<Long> pushed = new CompletableFuture<>();
        provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup("new-push")
            .setSubscriptionExpressions(Map.of(TIMERS, FilterExpression.SUB_ALL)).setMessageListener(message -> {
                pushed.complete(lateness(message));
                return ConsumeResult.SUCCESS;
            }).build();
        SimpleConsumer timers = simpleConsumer(TIMERS);
        System.out.println("half");
        SimpleConsumer payments = simpleConsumer(PAYMENTS);
        Set<String> checked = new ConcurrentSkipListSet<>();
        provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(PAYMENTS)
            .setTransactionChecker(message -> {
                checked.add(text(message));
                return text(message).endsWith("paid") ? TransactionResolution.COMMIT : TransactionResolution.ROLLBACK;
            }).build();
        long fetchedMs = lateness(receive(timers, 1).get(0));
        long pushedMs = pushed.get(Day.PATIENCE_MS, TimeUnit.MILLISECONDS);
        List<MessageView> paid = receive(payments, 2);
        paid.addAll(payments.receive(16, Duration.ofMinutes(10)));
        List<String> bodies = new ArrayList<>();
        paid.forEach(message -> bodies.add(text(message)));
        System.out.println("the timer was " + pushedMs + " ms late pushed, " + fetchedMs + " ms fetched; checked " + checked
            + ", fetched " + bodies);
        return pushedMs >= 0 && fetchedMs >= 0 && bodies.equals(List.of("paid", "open, paid"))
            && checked.equals(Set.of("open, failed", "open, paid"));
    }

    public static void main(String[] args) {
        configuration = ClientConfiguration.newBuilder().setEndpoints(args[0]).setRequestTimeout(Duration.ofSeconds(30))
            .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2])).build();
        boolean good = false;
        try {
            good = args[3].equals("produce") ? produce() : consume();
        } catch (Exception e) {
            e.printStackTrace();
        }
        System.out.flush();
        Runtime.getRuntime().halt(good ? 0 : 1); // closing would wait for the long polls
    }
}
