// Sends and consumed messages a second through RocketMQ's remoting protocol. remoting.sh runs this.
//
// usage: java Remoting.java NAME_SERVER MESSAGES SENDERS

import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

public class Remoting {
    /** Synchronous sends of 100 bytes. Returns their rate. */
    static double send(DefaultMQProducer producer, String topic, int each, int senders) throws Exception {
        Callable<Void> sender = () -> {
            for (int n = 0; n < each; n++) {
                SendResult result = producer.send(new Message(topic, new byte[100]));
                if (result.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException("" + result);
            }
            return null;
        };
        long start = System.nanoTime();
        for (var sent : Executors.newFixedThreadPool(senders).invokeAll(Collections.nCopies(senders, sender))) {
            sent.get();
        }
        return 1e9 * each * senders / (System.nanoTime() - start);
    }

    static DefaultMQPushConsumer consumer(String server, String topic, Runnable handle) throws Exception {
        var consumer = new DefaultMQPushConsumer(topic);
        consumer.setNamesrvAddr(server);
        consumer.setInstanceName(UUID.randomUUID().toString());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            handle.run();
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer;
    }

    static void measure(String server, DefaultMQProducer producer, String topic, int messages, int senders)
            throws Exception {
        int each = messages / senders;
        producer.createTopic("DefaultCluster", topic, 8, null);
        Thread.sleep(3000); // RocketMQ's name server learns of it later
        consumer(server, topic, () -> {}).shutdown(); // creates the group
        double sends = send(producer, topic, each, senders);
        CountDownLatch first = new CountDownLatch(1), all = new CountDownLatch(each * senders);
        var consumer = consumer(server, topic, () -> {
            first.countDown();
            all.countDown();
        });
        if (!first.await(2, TimeUnit.MINUTES)) throw new TimeoutException("nothing was consumed");
        long start = System.nanoTime();
        if (!all.await(10, TimeUnit.MINUTES)) throw new TimeoutException(all.getCount() + " are missing");
        double consumed = 1e9 * each * senders / (System.nanoTime() - start);
        consumer.shutdown();
        System.out.printf("%s: %.0f sends/s, %.0f consumed/s%n", topic, sends, consumed);
    }

    public static void main(String[] arguments) {
        try {
            var producer = new DefaultMQProducer("senders");
            producer.setNamesrvAddr(arguments[0]);
            producer.setSendMsgTimeout(30000);
            producer.start();
            for (String topic : List.of("warm-up", "measured")) {
                measure(arguments[0], producer, topic, Integer.parseInt(arguments[1]), Integer.parseInt(arguments[2]));
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }
}
