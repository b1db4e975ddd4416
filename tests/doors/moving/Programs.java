// The producers and consumers of from_rocketmq.py, for both protocols and both brokers.
//
// usage: java Programs OLD_NAME_SERVER OLD_GRPC_ENDPOINT NEW_NAME_SERVER NEW_GRPC_ENDPOINT
//
// It reads lines that begin with an id, and answers `done ID ok`. BROKER is old or new, and a topic can be NAMESPACE/TOPIC.
//
//   send BROKER remoting|grpc TOPIC BODY ordered|transaction|at|DELAY|TIMER_DELAY_SEC VALUE
//   consume NAME BROKER KIND GROUP TOPIC...
//   stop NAME
//
// A consumer prints `begin NAME JSON` for each delivery, with all that it can read of the message. The end of a body says
// which consumers fail it on the old broker: see `fails`.

import com.alibaba.fastjson.JSON;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.protocol.heartbeat.MessageModel;

public class Programs {
    static final int PATIENCE_MS = 120_000;
    static final ClientServiceProvider provider = ClientServiceProvider.loadService();
    static final Map<String, String> nameServers = new HashMap<>();
    static final Map<String, String> endpoints = new HashMap<>();
    static final Map<String, TransactionMQProducer> remotingProducers = new HashMap<>();
    static final Map<String, Producer> grpcProducers = new HashMap<>();
    static final Map<String, AutoCloseable> consumers = new ConcurrentHashMap<>();

    static String namespaceOf(String topic) {
        return topic.substring(0, Math.max(topic.indexOf('/'), 0));
    }

    static String nameOf(String topic) {
        return topic.substring(topic.indexOf('/') + 1);
    }

    static ClientConfiguration configuration(String broker, String namespace) {
        return ClientConfiguration.newBuilder()
                .setEndpoints(endpoints.get(broker))
                .setNamespace(namespace)
                .enableSsl(false)
                .setRequestTimeout(Duration.ofMillis(PATIENCE_MS / 4))
                .build();
    }

    // ---- producers ----

    static synchronized TransactionMQProducer remotingProducer(String broker, String namespace) throws Exception {
        if (!remotingProducers.containsKey(broker + namespace)) {
            var producer = new TransactionMQProducer(namespace, "senders");
            producer.setNamesrvAddr(nameServers.get(broker));
            producer.setInstanceName(broker);
            producer.setSendMsgTimeout(PATIENCE_MS);
            producer.setMqClientApiTimeout(PATIENCE_MS);
            if (!namespace.isEmpty()) producer.setCompressMsgBodyOverHowmuch(1);
            producer.setTransactionListener(new TransactionListener() {
                public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                    return LocalTransactionState.COMMIT_MESSAGE;
                }

                public LocalTransactionState checkLocalTransaction(MessageExt message) {
                    return LocalTransactionState.COMMIT_MESSAGE;
                }
            });
            producer.start();
            remotingProducers.put(broker + namespace, producer);
        }
        return remotingProducers.get(broker + namespace);
    }

    static synchronized Producer grpcProducer(String broker, String namespace) throws Exception {
        if (!grpcProducers.containsKey(broker + namespace)) {
            var builder = provider.newProducerBuilder().setClientConfiguration(configuration(broker, namespace));
            grpcProducers.put(broker + namespace, builder.build());
        }
        return grpcProducers.get(broker + namespace);
    }

    static void sendByRemoting(String broker, String topic, String body, String way, String value) throws Exception {
        var producer = remotingProducer(broker, namespaceOf(topic));
        var message = new Message(nameOf(topic), "paid", body + " second-key", 7, body.getBytes(), true);
        message.putUserProperty("colour", "red");
        switch (way) {
            case "ordered" -> producer.send(message, (queues, m, key) -> queues.get((int) key), Integer.parseInt(value));
            case "transaction" -> producer.sendMessageInTransaction(message, null);
            default -> {
                message.getProperties().put(way.equals("at") ? "TIMER_DELIVER_MS" : way, value);
                producer.send(message);
            }
        }
    }

    static void sendByGrpc(String broker, String topic, String body, String way, String value) throws Exception {
        var message = provider.newMessageBuilder()
                .setTopic(nameOf(topic))
                .setTag("paid")
                .setKeys(body, "second-key")
                .addProperty("colour", "red")
                .setBody(body.getBytes());
        if (way.equals("ordered")) message.setMessageGroup("key-" + value);
        else message.setDeliveryTimestamp(Long.parseLong(value));
        grpcProducer(broker, namespaceOf(topic)).send(message.build());
    }

    // ---- consumers ----

    static String text(Object value) {
        if (value instanceof byte[] bytes) return new String(bytes);
        if (value instanceof ByteBuffer buffer) return StandardCharsets.UTF_8.decode(buffer).toString();
        return String.valueOf(value);
    }

    /** Every getter of the type, and every property by its own name. */
    static Map<String, String> fieldsOf(Object message, Class<?> type) {
        var fields = new TreeMap<String, String>();
        for (Method method : type.getMethods()) {
            boolean isGetter = method.getName().matches("(get|is)[A-Z].*") && method.getParameterCount() == 0;
            if (!isGetter || Modifier.isStatic(method.getModifiers()) || method.getName().equals("getClass")) continue;
            try {
                Object value = method.invoke(message);
                if (value instanceof Map<?, ?> properties) properties.forEach((k, v) -> fields.put(text(k), text(v)));
                else fields.put(method.getName(), value instanceof ByteBuffer b && type != MessageView.class
                        ? Arrays.toString(b.array()) : text(value));
            } catch (ReflectiveOperationException error) {
                fields.put(method.getName(), "throws " + error.getCause());
            }
        }
        return fields;
    }

    record Consumer(String name, String broker, String kind, String group, List<String> topics) {
        String namespace() {
            return namespaceOf(topics.get(0));
        }

        boolean fails(String body) {
            if (broker.equals("new") || kind.equals("broadcasting") || group.contains("witness")) return false;
            return kind.equals("lite") ? body.endsWith("stuck") : body.endsWith("fail") || body.endsWith("dead");
        }

        /** Returns true if the message is done. */
        boolean work(Object message) {
            long now = System.currentTimeMillis();
            var fields = fieldsOf(message, message instanceof MessageView ? MessageView.class : message.getClass());
            boolean isDone = !fails(fields.get("getBody"));
            System.out.println("begin " + name + " " + JSON.toJSONString(List.of(now, isDone, fields)));
            return isDone;
        }

        /** Calls the step in a thread until the result is closed. */
        AutoCloseable loop(Callable<?> step, AutoCloseable client) {
            var isStopping = new AtomicBoolean();
            var thread = new Thread(() -> {
                while (!isStopping.get()) {
                    try {
                        step.call();
                    } catch (Exception error) {
                        System.err.println(name + ": " + error);
                    }
                }
            });
            thread.start();
            return () -> {
                isStopping.set(true);
                thread.join();
                client.close();
            };
        }

        AutoCloseable startRemotingPush() throws Exception {
            var consumer = new DefaultMQPushConsumer(namespace(), group);
            consumer.setNamesrvAddr(nameServers.get(broker));
            consumer.setInstanceName(name);
            consumer.setMqClientApiTimeout(PATIENCE_MS);
            consumer.setAwaitTerminationMillisWhenShutdown(PATIENCE_MS);
            for (String topic : topics) consumer.subscribe(nameOf(topic), "*");
            if (broker.equals("old")) consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            if (kind.equals("broadcasting")) consumer.setMessageModel(MessageModel.BROADCASTING);
            consumer.setMaxReconsumeTimes(kind.equals("orderly") ? 1 : 1000);
            if (kind.equals("orderly")) {
                consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> work(messages.get(0))
                        ? ConsumeOrderlyStatus.SUCCESS
                        : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
            } else {
                consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                    MessageExt message = messages.get(0);
                    boolean givesUp = text(message.getBody()).endsWith("dead") && message.getReconsumeTimes() > 0;
                    context.setDelayLevelWhenNextConsume(givesUp ? -1 : 2);
                    return work(message)
                            ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
                            : ConsumeConcurrentlyStatus.RECONSUME_LATER;
                });
            }
            consumer.start();
            return consumer::shutdown;
        }

        /** It has no retries. So it commits nothing more once a message has failed. */
        AutoCloseable startLitePull() throws Exception {
            var consumer = new DefaultLitePullConsumer(namespace(), group, null);
            consumer.setNamesrvAddr(nameServers.get(broker));
            consumer.setInstanceName(name);
            consumer.setMqClientApiTimeout(PATIENCE_MS);
            consumer.setAutoCommit(false);
            if (broker.equals("old")) consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            for (String topic : topics) consumer.subscribe(nameOf(topic), "*");
            consumer.start();
            var hasFailed = new AtomicBoolean();
            Callable<?> step = () -> {
                for (MessageExt message : consumer.poll(500)) {
                    if (!work(message)) hasFailed.set(true);
                }
                if (!hasFailed.get()) consumer.commitSync();
                return null;
            };
            return loop(step, consumer::shutdown);
        }

        Map<String, FilterExpression> subscriptions() {
            var all = new HashMap<String, FilterExpression>();
            for (String topic : topics) all.put(nameOf(topic), FilterExpression.SUB_ALL);
            return all;
        }

        AutoCloseable startGrpcPush() throws Exception {
            return provider.newPushConsumerBuilder()
                    .setClientConfiguration(configuration(broker, namespace()))
                    .setConsumerGroup(group)
                    .setSubscriptionExpressions(subscriptions())
                    .setMessageListener(message -> work(message) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE)
                    .build();
        }

        AutoCloseable startSimple() throws Exception {
            var consumer = provider.newSimpleConsumerBuilder()
                    .setClientConfiguration(configuration(broker, namespace()))
                    .setConsumerGroup(group)
                    .setSubscriptionExpressions(subscriptions())
                    .setAwaitDuration(Duration.ofSeconds(1))
                    .build();
            Callable<?> step = () -> {
                for (MessageView message : consumer.receive(16, Duration.ofMinutes(1))) {
                    if (work(message)) consumer.ack(message);
                    else consumer.changeInvisibleDuration(message, Duration.ofSeconds(3));
                }
                return null;
            };
            return loop(step, consumer);
        }

        AutoCloseable start() throws Exception {
            return switch (kind) {
                case "concurrent", "orderly", "broadcasting" -> startRemotingPush();
                case "lite" -> startLitePull();
                case "push", "fifo" -> startGrpcPush();
                case "simple" -> startSimple();
                default -> throw new IllegalArgumentException(kind);
            };
        }
    }

    static void run(String[] w) throws Exception {
        switch (w[1]) {
            case "send" -> {
                if (w[3].equals("grpc")) sendByGrpc(w[2], w[4], w[5], w[6], w[7]);
                else sendByRemoting(w[2], w[4], w[5], w[6], w[7]);
            }
            case "consume" -> {
                var topics = List.of(w).subList(6, w.length);
                consumers.put(w[2], new Consumer(w[2], w[3], w[4], w[5], topics).start());
            }
            case "stop" -> consumers.remove(w[2]).close();
            default -> throw new IllegalArgumentException(w[1]);
        }
    }

    public static void main(String[] arguments) {
        nameServers.putAll(Map.of("old", arguments[0], "new", arguments[2]));
        endpoints.putAll(Map.of("old", arguments[1], "new", arguments[3]));
        var pool = Executors.newCachedThreadPool();
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            pool.execute(() -> {
                try {
                    run(words);
                    System.out.println("done " + words[0] + " ok");
                } catch (Exception error) {
                    error.printStackTrace();
                    System.out.println("done " + words[0] + " " + error.toString().replace('\n', ' '));
                }
            });
        }
        System.exit(0);
    }
}
