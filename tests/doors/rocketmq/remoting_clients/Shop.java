// A Spring Boot application with rocketmq-spring-boot-starter. Its properties name the server, the key and the topic.

package shop;

import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.spring.annotation.*;
import org.apache.rocketmq.spring.core.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.stereotype.Component;

@SpringBootApplication
public class Shop {
    static final BlockingQueue<String> got = new LinkedBlockingQueue<>();

    @Component
    @RocketMQMessageListener(topic = "${topic}", consumerGroup = "${topic}-mail", delayLevelWhenNextConsume = 1)
    public static class Mail implements RocketMQListener<String> {
        volatile boolean failed;

        public void onMessage(String text) {
            if (text.equals("retried") && !failed) {
                failed = true;
                throw new IllegalStateException("the first try fails");
            }
            got.add(text);
        }
    }

    @RocketMQTransactionListener
    public static class Payments implements RocketMQLocalTransactionListener {
        public RocketMQLocalTransactionState executeLocalTransaction(Message message, Object argument) {
            return RocketMQLocalTransactionState.UNKNOWN;
        }

        public RocketMQLocalTransactionState checkLocalTransaction(Message message) {
            return RocketMQLocalTransactionState.COMMIT;
        }
    }

    public static void main(String[] arguments) {
        try {
            var context = SpringApplication.run(Shop.class, arguments);
            var template = context.getBean(RocketMQTemplate.class);
            String topic = context.getEnvironment().getProperty("topic");
            template.convertAndSend(topic + ":tag", "plain");
            template.syncSend(topic, "retried");
            template.syncSendOrderly(topic, "ordered", "key");
            template.syncSend(topic, MessageBuilder.withPayload("level").build(), 60000, 1);
            template.syncSendDelayTimeSeconds(topic, "timer", 1);
            template.sendMessageInTransaction(topic, MessageBuilder.withPayload("checked").build(), null);
            var missing = new HashSet<>(Set.of("plain", "retried", "ordered", "level", "timer", "checked"));
            while (!missing.isEmpty()) {
                if (!missing.remove(got.poll(180, TimeUnit.SECONDS))) throw new AssertionError(missing);
            }
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }
}
