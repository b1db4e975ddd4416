import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListSet;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * A push consumer and a simple consumer with an SQL filter. The last message has a body of 4 MiB and a long tag.
 *
 * usage: java -cp CLIENT Filters ENDPOINTS KEY SECRET
 */
public class Filters {
    static final String TOPIC = "sql-java";
    static final String LONG_TAG = "t".repeat(8192);
    static final Set<Integer> WANTED = Set.of(4, 6, 8, 10);

    static Map<String, FilterExpression> filter(String sql) {
        return Map.of(TOPIC, new FilterExpression(sql, FilterExpressionType.SQL92));
    }

    /** Its price, or -1 if it has changed. */
    static int priceOf(MessageView message) {
        int price = Integer.parseInt(message.getProperties().get("price"));
        boolean largest = message.getBody().remaining() == 4 << 20 && message.getTag().get().equals(LONG_TAG);
        return largest == (price == 10) ? price : -1;
    }

    static void send(ClientServiceProvider provider, Producer producer) throws Exception {
        for (int price = 1; price <= 10; price++) {
            byte[] body = new byte[price == 10 ? 4 << 20 : 1];
            Arrays.fill(body, (byte) 'x');
            MessageBuilder builder = provider.newMessageBuilder().setTopic(TOPIC).setBody(body)
                .setTag(price == 10 ? LONG_TAG : "tag").addProperty("price", Integer.toString(price))
                .addProperty("region", price % 2 == 0 ? "eu" : "us");
            producer.send(builder.build());
        }
    }

    static boolean run(ClientServiceProvider provider, ClientConfiguration configuration) throws Exception {
        Map<String, FilterExpression> filter = filter("TAGS STARTSWITH 't' AND region IN ('eu') AND price > 3");
        Set<Integer> pushed = new ConcurrentSkipListSet<>();
        Set<Integer> fetched = new ConcurrentSkipListSet<>();
        provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup("pushed")
            .setSubscriptionExpressions(filter).setMessageListener(message -> {
                pushed.add(priceOf(message));
                return ConsumeResult.SUCCESS;
            }).build();
        SimpleConsumer simple = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup("fetched").setAwaitDuration(Duration.ofSeconds(1)).setSubscriptionExpressions(filter).build();
        send(provider, provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(TOPIC).build());
        long end = System.currentTimeMillis() + Day.PATIENCE_MS;
        while (!(pushed.containsAll(WANTED) && fetched.containsAll(WANTED)) && System.currentTimeMillis() < end) {
            for (MessageView message : simple.receive(16, Duration.ofSeconds(60))) {
                fetched.add(priceOf(message));
                simple.ack(message);
            }
        }
        System.out.println("SQL filters in Java: pushed " + pushed + ", fetched " + fetched);
        return pushed.equals(WANTED) && fetched.equals(WANTED);
    }

    public static void main(String[] args) {
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(args[0])
            .setRequestTimeout(Duration.ofSeconds(30))
            .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2])).build();
        boolean good = false;
        try {
            good = run(ClientServiceProvider.loadService(), configuration);
        } catch (Exception e) {
            e.printStackTrace();
        }
        System.out.flush();
        Runtime.getRuntime().halt(good ? 0 : 1); // closing would wait for the long polls
    }
}
