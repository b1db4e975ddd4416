// An application with rocketmq-spring-boot-starter, for remoting_spring.py.

package load;

import org.apache.rocketmq.spring.annotation.*;
import org.apache.rocketmq.spring.core.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.stereotype.Component;

@SpringBootApplication
public class Starter {
    @Component
    @RocketMQMessageListener(topic = "starter", consumerGroup = "mail")
    public static class Mail implements RocketMQListener<String> {
        public void onMessage(String body) {
            Load.work("mail", body);
        }
    }

    @Component
    @RocketMQMessageListener(topic = "starter", consumerGroup = "ledger", consumeMode = ConsumeMode.ORDERLY)
    public static class Ledger implements RocketMQListener<String> {
        public void onMessage(String body) {
            Load.work("ledger", body);
        }
    }

    @Component
    @RocketMQMessageListener(topic = "starter", consumerGroup = "cache", messageModel = MessageModel.BROADCASTING)
    public static class Cache implements RocketMQListener<String> {
        public void onMessage(String body) {
            Load.work("cache", body);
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

    public static void main(String[] arguments) throws Exception {
        String[] settings = {"--rocketmq.name-server=" + arguments[0], "--rocketmq.producer.group=shop"};
        var template = SpringApplication.run(Starter.class, settings).getBean(RocketMQTemplate.class);
        Load.run((kind, key, body) -> {
            var message = MessageBuilder.withPayload(body).build();
            switch (kind) {
                case "delayed" -> template.syncSend("starter", message, 3000, 2);
                case "transaction" -> template.sendMessageInTransaction("starter", message, null);
                default -> template.syncSendOrderly("starter", message, key);
            }
        });
    }
}
