// Sends, consumers and queries that queries.py controls. That file describes the commands. This program compiles with
// the clients 4.9 and 5.3.
//
// usage: java Queries NAME_SERVER

import com.alibaba.fastjson.JSON;
import java.lang.reflect.InvocationTargetException;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.MQAdminImpl;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageClientExt;
import org.apache.rocketmq.common.message.MessageExt;

@SuppressWarnings("deprecation")
public class Queries {
    static final int TIMEOUT_MS = 120_000;
    static final DefaultMQProducer producer = new DefaultMQProducer("senders");
    /** The first delivery of each body. */
    static final Map<String, Object> delivered = new ConcurrentHashMap<>();

    static MQAdminImpl admin() {
        return MQClientManager.getInstance().getOrCreateMQClientInstance(producer).getMQAdminImpl();
    }

    static Map<String, Object> describe(MessageExt message) {
        return Map.of(
                "body", new String(message.getBody()),
                "topic", message.getTopic(),
                "keys", message.getKeys(),
                "id", message.getMsgId(),
                "offset_id", ((MessageClientExt) message).getOffsetMsgId(),
                "retries", message.getReconsumeTimes(),
                "stored_ms", message.getStoreTimestamp());
    }

    static Object describe(List<MessageExt> messages) {
        return messages.stream().map(Queries::describe).toList();
    }

    static Object send(String topic, int delayLevel, String id, String keys, String body) throws Exception {
        var message = new Message(topic, "tag", keys.replace(',', ' '), body.getBytes());
        if (delayLevel > 0) {
            message.setDelayTimeLevel(delayLevel);
        }
        if (!id.equals("-")) {
            message.getProperties().put("UNIQ_KEY", id);
        }
        var result = producer.send(message);
        return Map.of("id", result.getMsgId(), "offset_id", result.getOffsetMsgId());
    }

    static void consume(String topic, String group) throws Exception {
        var consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setMqClientApiTimeout(TIMEOUT_MS);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setMaxReconsumeTimes(2);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            MessageExt message = messages.get(0);
            String body = new String(message.getBody());
            delivered.putIfAbsent(body, describe(message));
            boolean rests = body.endsWith("retrying") && message.getReconsumeTimes() > 0;
            context.setDelayLevelWhenNextConsume(rests ? 18 : 1); // Two hours, or one second.
            return body.endsWith("ok")
                    ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
                    : ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();
    }

    /** Only the client 4.9 has this method. */
    static MessageExt viewWithoutTopic(String offsetId) throws Exception {
        try {
            return (MessageExt) DefaultMQProducer.class.getMethod("viewMessage", String.class).invoke(producer, offsetId);
        } catch (InvocationTargetException error) {
            throw (Exception) error.getCause();
        }
    }

    static List<MessageExt> find(String[] w) throws Exception {
        return switch (w[1]) {
            case "query" -> producer
                    .queryMessage(w[2], w[3], Integer.parseInt(w[4]), Long.parseLong(w[5]), Long.parseLong(w[6]))
                    .getMessageList();
            case "copies" -> admin().queryMessageByUniqKey(w[2], w[3], 32, 0, Long.MAX_VALUE).getMessageList();
            case "view" -> List.of(w[2].equals("-") ? viewWithoutTopic(w[3]) : producer.viewMessage(w[2], w[3]));
            default -> throw new IllegalArgumentException(w[1]);
        };
    }

    static Object run(String[] w) throws Exception {
        switch (w[1]) {
            case "topic" -> admin().createTopic("TBW102", w[2], 4);
            case "consume" -> consume(w[2], w[3]);
            case "send" -> {
                return send(w[2], Integer.parseInt(w[3]), w[4], w[5], w[6]);
            }
            case "delivered" -> {
                return delivered;
            }
            default -> {
                try {
                    return describe(find(w));
                } catch (MQClientException | MQBrokerException none) {
                    return List.of();
                }
            }
        }
        return true;
    }

    public static void main(String[] arguments) throws Exception {
        producer.setNamesrvAddr(arguments[0]);
        producer.setSendMsgTimeout(TIMEOUT_MS);
        producer.setMqClientApiTimeout(TIMEOUT_MS);
        producer.start();
        admin().setTimeoutMillis(TIMEOUT_MS);
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            try {
                System.out.println("done " + words[0] + " " + JSON.toJSONString(run(words)));
            } catch (Exception error) {
                System.out.println("done " + words[0] + " " + error.toString().replace('\n', ' '));
            }
        }
        System.exit(0);
    }
}
