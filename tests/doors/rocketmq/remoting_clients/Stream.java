// An application with Spring Cloud Stream, for remoting_spring.py.

package load;

import java.util.function.Consumer;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.stream.function.StreamBridge;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.support.MessageBuilder;

@SpringBootApplication
public class Stream {
    static final String SETTINGS = """
            function.definition=mail;ledger;cache
            stream.bindings.mail-in-0.destination=stream
            stream.bindings.mail-in-0.group=mail
            stream.bindings.mail-in-0.consumer.concurrency=20
            stream.bindings.ledger-in-0.destination=stream
            stream.bindings.ledger-in-0.group=ledger
            stream.bindings.ledger-in-0.consumer.concurrency=20
            stream.bindings.cache-in-0.destination=stream
            stream.bindings.cache-in-0.group=cache
            stream.bindings.cache-in-0.consumer.concurrency=20
            stream.bindings.ordered.destination=stream
            stream.rocketmq.bindings.ordered.producer.group=ordered
            stream.bindings.delayed.destination=stream
            stream.rocketmq.bindings.delayed.producer.group=delayed
            stream.bindings.transaction.destination=stream
            stream.rocketmq.bindings.transaction.producer.group=transaction
            stream.rocketmq.bindings.ledger-in-0.consumer.push.orderly=true
            stream.rocketmq.bindings.cache-in-0.consumer.messageModel=BROADCASTING
            stream.rocketmq.bindings.ordered.producer.messageQueueSelector=byKey
            stream.rocketmq.bindings.transaction.producer.producerType=Trans
            stream.rocketmq.bindings.transaction.producer.transactionListener=payments
            stream.rocketmq.binder.name-server=""";

    @Bean
    Consumer<String> mail() {
        return body -> Load.work("mail", body);
    }

    @Bean
    Consumer<String> ledger() {
        return body -> Load.work("ledger", body);
    }

    @Bean
    Consumer<String> cache() {
        return body -> Load.work("cache", body);
    }

    @Bean
    MessageQueueSelector byKey() {
        return (queues, message, headers) -> queues.get(Math.floorMod(message.getKeys().hashCode(), queues.size()));
    }

    @Bean
    TransactionListener payments() {
        return new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.UNKNOW;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        };
    }

    public static void main(String[] arguments) throws Exception {
        var settings = (SETTINGS + arguments[0]).lines().map(line -> "--spring.cloud." + line).toArray(String[]::new);
        var bridge = SpringApplication.run(Stream.class, settings).getBean(StreamBridge.class);
        Load.run((kind, key, body) -> {
            var message = MessageBuilder.withPayload(body).setHeader("KEYS", key);
            if (kind.equals("delayed")) message.setHeader("DELAY", 2);
            if (!bridge.send(kind, message.build())) throw new IllegalStateException("not sent");
        });
    }
}
