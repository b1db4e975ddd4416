import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;

/**
 * A day of a shop, after the samples of RocketMQ's documents: a producer, a push consumer whose listener fails now and
 * then, and a simple consumer that forgets to ack now and then. Prints "half" when half of the messages are sent.
 *
 * usage: java -cp CLIENT Day ENDPOINTS KEY SECRET
 */
public class Day {
    static final long PATIENCE_MS = 1000 * Long.parseLong(System.getenv().getOrDefault("HOLDFAST_PATIENCE", "120"));
    static final boolean TIMING = "1".equals(System.getenv("HOLDFAST_TIMING"));
    static final int MESSAGES = TIMING ? 600 : 200;
    static final int GROUPS = 7;
    static final String TOPIC = "days";
    static final Map<String, Long> due = new ConcurrentHashMap<>(); // of each body
    static final Map<String, Integer> pushed = new ConcurrentHashMap<>(); // attempts of those that are done
    static final Map<String, Boolean> fetched = new ConcurrentHashMap<>();
    static final Map<String, Integer> last = new ConcurrentHashMap<>(); // of each message group
    static final List<Long> latePushed = Collections.synchronizedList(new ArrayList<>());
    static final List<Long> lateFetched = Collections.synchronizedList(new ArrayList<>());
    static volatile String wrong;

    static String text(MessageView message) {
        return StandardCharsets.UTF_8.decode(message.getBody()).toString();
    }

    static long median(List<Long> late) {
        List<Long> sorted = new ArrayList<>(late);
        Collections.sort(sorted);
        return sorted.get(sorted.size() / 2);
    }

    static void see(MessageView message, List<Long> late) {
        String body = text(message);
        long ms = System.currentTimeMillis() - due.getOrDefault(body, 0L);
        if (!due.containsKey(body)) {
            wrong = "a recalled or strange message came: " + body;
        }
        if (ms < 0) {
            wrong = body + " came " + -ms + " ms before its time";
        }
        if (message.getDeliveryAttempt() == 1 && message.getDeliveryTimestamp().isPresent()) {
            late.add(ms);
        }
    }

    static ConsumeResult consume(MessageView message) {
        String body = text(message);
        int number = Integer.parseInt(body);
        see(message, latePushed);
        if (number % 10 == 0 && message.getDeliveryAttempt() == 1) {
            return ConsumeResult.FAILURE;
        }
        message.getMessageGroup().ifPresent(group -> {
            Integer before = last.put(group, number);
            if (before != null && before > number) {
                wrong = number + " came after " + before + " of the same message group";
            }
        });
        pushed.put(body, message.getDeliveryAttempt());
        return ConsumeResult.SUCCESS;
    }

    static void fetch(SimpleConsumer consumer) {
        try {
            while (true) {
                List<MessageView> messages = consumer.receive(32, Duration.ofMinutes(1));
                List<MessageView> forgotten = new ArrayList<>();
                messages.forEach(message -> see(message, lateFetched)); // all have come before the first ack
                for (MessageView message : messages) {
                    if (Integer.parseInt(text(message)) % 10 != 1 || message.getDeliveryAttempt() > 1) {
                        consumer.ack(message);
                        fetched.put(text(message), true);
                    } else {
                        forgotten.add(message);
                    }
                }
                for (MessageView message : forgotten) { // only these get a short lease, so no ack can be late
                    consumer.changeInvisibleDuration(message, Duration.ofSeconds(1));
                }
            }
        } catch (Throwable e) {
            e.printStackTrace();
            wrong = "the simple consumer saw " + e;
        }
    }

    static void send(ClientServiceProvider provider, Producer producer, Random random) throws Exception {
        for (int i = 0; i < MESSAGES; i++) {
            MessageBuilder builder = provider.newMessageBuilder().setTopic(TOPIC).setTag("t" + i % 3).setKeys("k" + i)
                .setBody(Integer.toString(i).getBytes(StandardCharsets.UTF_8));
            long at = System.currentTimeMillis();
            if (i % 3 == 1) {
                at += 500 + random.nextInt(8000);
                builder.setDeliveryTimestamp(at);
            } else if (i % 3 == 2) {
                builder.setMessageGroup("lane " + i % GROUPS);
            }
            due.put(Integer.toString(i), at);
            producer.send(builder.build());
            if (i == MESSAGES / 2) {
                System.out.println("half");
            }
        }
    }

    static void recall(ClientServiceProvider provider, Producer producer) throws Exception {
        Message never = provider.newMessageBuilder().setTopic(TOPIC).setBody("never".getBytes(StandardCharsets.UTF_8))
            .setDeliveryTimestamp(System.currentTimeMillis() + 3_600_000).build();
        SendReceipt receipt = producer.send(never);
        producer.recallMessage(TOPIC, receipt.getRecallHandle());
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, thrown) -> {
            thrown.printStackTrace();
            Runtime.getRuntime().halt(1); // The client's threads would keep the process alive.
        });
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfigurationBuilder builder = ClientConfiguration.newBuilder().setEndpoints(args[0]);
        if (args.length > 1) {
            builder.setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2]));
        }
        if (!TIMING) { // on an idle machine, a failover must fit into the default of 3 s
            builder.setRequestTimeout(Duration.ofSeconds(30));
        }
        ClientConfiguration configuration = builder.build();
        Map<String, FilterExpression> all = Collections.singletonMap(TOPIC, FilterExpression.SUB_ALL);
        PushConsumer push = provider.newPushConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup("pushed").setSubscriptionExpressions(all).setMessageListener(Day::consume).build();
        SimpleConsumer simple = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup("fetched").setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(all).build();
        Producer producer =
            provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(TOPIC).build();
        Thread fetcher = new Thread(() -> fetch(simple));
        fetcher.setDaemon(true);
        fetcher.start();
        recall(provider, producer);
        send(provider, producer, new Random(1));
        long end = System.currentTimeMillis() + PATIENCE_MS;
        while (wrong == null && (pushed.size() < MESSAGES || fetched.size() < MESSAGES)) {
            if (System.currentTimeMillis() > end) {
                wrong = "of " + MESSAGES + " messages " + pushed.size() + " were pushed and " + fetched.size() + " fetched";
            }
            Thread.sleep(50);
        }
        for (int i = 0; i < MESSAGES && wrong == null; i += 10) {
            if (pushed.get(Integer.toString(i)) < 2) {
                wrong = i + " did not get its retry";
            }
        }
        if (wrong != null) {
            System.err.println(wrong);
            Runtime.getRuntime().halt(1);
        }
        System.out.println(MESSAGES + " messages came to both groups, none early; median lateness "
            + median(latePushed) + " ms pushed, " + median(lateFetched) + " ms fetched");
        System.out.flush();
        Runtime.getRuntime().halt(0); // closing would wait for the long polls
    }
}
