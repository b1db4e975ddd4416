// Passes on to Holdfast what RocketMQ still owes its consumer groups. docs/moving.md says when to run it.
// It needs Java 8 or later, and rocketmq-client 4.9 or 5.
//
// usage: java -cp 'rocketmq/lib/*:.' Forward FROM_NAME_SERVER TO_GATEWAY COMMAND TOPIC... TOPIC:GROUP...
//
//   wait           ends when each group has consumed what its topics have now
//   messages       forwards the rest of the topics and the retries as they come due, until you stop it
//   dead-letters   forwards the dead letters, and ends
//
// The names are those in Holdfast, such as shop/orders:mail in a namespace. A broker that needs a login takes its keys
// from FROM_ACCESS_KEY and FROM_SECRET_KEY, or from TO_ACCESS_KEY and TO_SECRET_KEY.
//
// Whichever way a group consumes, it is owed what follows its offsets in its topics and in its retry topics. So this
// program joins no group. It reads from those offsets, and advances them when Holdfast has stored a message.

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer; // It is deprecated, but no other reads at any offset.
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.consumer.store.RemoteBrokerOffsetStore;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.CommandCustomHeader;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.netty.NettyRemotingClient;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

public class Forward {
    static final String RETRY = "%RETRY%";
    static final String DEAD = "%DLQ%";
    /** Every broker has this group. Its offsets stand in for those of broadcasting consumers, which have none there. */
    static final String TOOLS = "TOOLS_CONSUMER";

    static final int TIMEOUT_MS = 30_000;
    static final int PAUSE_MS = 1000;

    static RPCHook login(String side) {
        String key = System.getenv(side + "_ACCESS_KEY");
        return key == null ? null : new AclClientRPCHook(new SessionCredentials(key, System.getenv(side + "_SECRET_KEY")));
    }

    /** Calls the step until it returns true. Either broker may be down meanwhile. */
    static void repeat(Callable<Boolean> step) throws InterruptedException {
        while (!attempt(step)) Thread.sleep(PAUSE_MS);
    }

    static boolean attempt(Callable<Boolean> step) {
        try {
            return step.call();
        } catch (Exception error) {
            System.err.println("will try again: " + error);
            return false;
        }
    }

    /** A topic and its groups. */
    static class Topic {
        final String name;
        final String namespace; // as the remoting protocol writes it, such as "shop%"
        final Set<String> groups = new LinkedHashSet<>();
        String oldNamespace; // the same on RocketMQ, whose proxy ignores the namespace of a gRPC client

        Topic(String text) {
            int start = text.indexOf('/') + 1;
            name = text.substring(start);
            namespace = text.substring(0, start).replace('/', '%');
        }

        String oldName() {
            return oldNamespace + name;
        }

        /** The groups on RocketMQ whose offsets say what is left of the topic. */
        List<String> oldGroups() {
            List<String> names = new ArrayList<>();
            for (String group : groups) names.add(oldNamespace + group);
            return names.isEmpty() ? Collections.singletonList(TOOLS) : names;
        }
    }

    static class RocketMq {
        static final int TOPIC_NOT_EXIST = 17;
        static final int ROUTE_LIFE_MS = 10_000;

        final DefaultMQPullConsumer reader = new DefaultMQPullConsumer(TOOLS, login("FROM"));
        final MQClientInstance client;
        final Map<String, Collection<MessageQueue>> routes = new HashMap<>();
        long routesReadAtMs;

        RocketMq(String nameServer) throws MQClientException {
            reader.setNamesrvAddr(nameServer);
            reader.setMqClientApiTimeout(TIMEOUT_MS);
            reader.start();
            client = reader.getDefaultMQPullConsumerImpl().getRebalanceImpl().getmQClientFactory();
            client.getMQAdminImpl().setTimeoutMillis(TIMEOUT_MS);
        }

        /** There are none if the topic does not exist. RocketMQ creates a retry topic only when it needs it. */
        Collection<MessageQueue> queuesOf(String topic) throws Exception {
            if (System.currentTimeMillis() - routesReadAtMs > ROUTE_LIFE_MS) {
                routes.clear();
                routesReadAtMs = System.currentTimeMillis();
            }
            if (!routes.containsKey(topic)) routes.put(topic, readRoute(topic));
            return routes.get(topic);
        }

        Collection<MessageQueue> readRoute(String topic) throws Exception {
            try {
                return client.getMQAdminImpl().fetchSubscribeMessageQueues(topic);
            } catch (MQClientException error) {
                Throwable cause = error.getCause();
                if (cause instanceof MQClientException && ((MQClientException) cause).getResponseCode() == TOPIC_NOT_EXIST) {
                    return Collections.emptyList();
                }
                throw new Exception("cannot read the topic " + topic + ": " + (cause != null ? cause : error));
            }
        }

        String brokerOf(MessageQueue queue) throws Exception {
            if (client.findBrokerAddressInPublish(queue.getBrokerName()) == null) {
                client.updateTopicRouteInfoFromNameServer(queue.getTopic());
            }
            String address = client.findBrokerAddressInPublish(queue.getBrokerName());
            if (address == null) throw new Exception("the broker " + queue.getBrokerName() + " has no master");
            return address;
        }

        /** The groups that have offsets for the queue's topic on its broker. */
        Set<String> groupsOf(MessageQueue queue) throws Exception {
            return client.getMQClientAPIImpl()
                    .queryTopicConsumeByWho(brokerOf(queue), queue.getTopic(), TIMEOUT_MS)
                    .getGroupList();
        }

        long offset(MessageQueue queue, String group) throws Exception {
            return client.getMQClientAPIImpl()
                    .getConsumeStats(brokerOf(queue), group, queue.getTopic(), TIMEOUT_MS)
                    .getOffsetTable()
                    .get(queue)
                    .getConsumerOffset();
        }

        void commit(MessageQueue queue, String group, long offset) throws Exception {
            new RemoteBrokerOffsetStore(client, group).updateConsumeOffsetToBroker(queue, offset, false);
        }
    }

    /** Sends without a producer, because that would set the born time and choose the queue. */
    static class Holdfast {
        static final int SEND_MESSAGE = 10;
        static final int QUEUES = 8;
        static final int TIMER_STEP_MS = 1000; // RocketMQ rounds a due time down to this step.

        static class SendHeader implements CommandCustomHeader {
            String producerGroup = "forwarder";
            String topic;
            String properties;
            Integer queueId;
            Integer flag;
            Long bornTimestamp;

            @Override
            public void checkFields() {}
        }

        final NettyRemotingClient client;

        Holdfast(String gateways) {
            NettyClientConfig config = new NettyClientConfig();
            config.setUseTLS(Boolean.getBoolean("tls.enable"));
            client = new NettyRemotingClient(config);
            client.registerRPCHook(login("TO"));
            client.updateNameServerAddressList(new ArrayList<>(Arrays.asList(gateways.split(";"))));
            client.start();
        }

        /** The message is due and committed, so it must not wait again. The gateway drops what a delivery has added. */
        static Map<String, String> propertiesOf(MessageExt message) {
            Map<String, String> properties = new HashMap<>(message.getProperties());
            properties.keySet().removeAll(Arrays.asList("DELAY", "TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TRAN_MSG"));
            boolean hadDelay = message.getProperty("TIMER_DELAY_SEC") != null || message.getProperty("TIMER_DELAY_MS") != null;
            if (hadDelay && properties.containsKey("TIMER_OUT_MS")) {
                long dueMs = Long.parseLong(properties.get("TIMER_OUT_MS")) + TIMER_STEP_MS;
                properties.put("TIMER_DELIVER_MS", Long.toString(dueMs));
            }
            properties.putIfAbsent("UNIQ_KEY", message.getMsgId());
            properties.putIfAbsent("__BORNHOST", message.getBornHostString());
            return properties;
        }

        /** All groups and broadcasting consumers get the message, and the topic's history keeps it. */
        void publish(MessageExt message, Topic topic) throws Exception {
            send(message, topic.namespace + topic.name, propertiesOf(message));
        }

        /** Only the queue TOPIC:GROUP gets the message. */
        void sendToGroup(MessageExt message, String topic, String group, boolean isDead) throws Exception {
            Map<String, String> properties = propertiesOf(message);
            properties.put("RETRY_TOPIC", topic);
            if (isDead) properties.put("Holdfast.Park", "true");
            send(message, RETRY + group, properties);
        }

        void send(MessageExt message, String topic, Map<String, String> properties) throws Exception {
            SendHeader header = new SendHeader();
            header.topic = topic;
            header.properties = MessageDecoder.messageProperties2String(properties);
            header.queueId = message.getQueueId() % QUEUES;
            header.flag = message.getFlag();
            header.bornTimestamp = message.getBornTimestamp();
            RemotingCommand request = RemotingCommand.createRequestCommand(SEND_MESSAGE, header);
            request.setBody(message.getBody());
            RemotingCommand response = client.invokeSync(null, request, TIMEOUT_MS);
            String what = message.getMsgId() + " from " + message.getTopic() + " to " + topic;
            if (response.getCode() != 0) throw new Exception("cannot forward " + what + ": " + response.getRemark());
            System.out.println("forwarded " + what);
        }
    }

    interface Sender {
        void send(MessageExt message, String oldGroup) throws Exception;
    }

    final RocketMq from;
    final Holdfast to;
    final Collection<Topic> topics;
    /** For each queue of RocketMQ, the next offset of each group. */
    final Map<MessageQueue, Map<String, Long>> offsets = new HashMap<>();
    /** Held from a pull to its commit, so that a signal does not end the program between them. */
    final Lock working = new ReentrantLock(true);

    Forward(RocketMq from, Holdfast to, Collection<Topic> topics) {
        this.from = from;
        this.to = to;
        this.topics = topics;
    }

    /**
     * Finds the topic on RocketMQ, and names the groups that the operator may have forgotten. If the topic has only
     * broadcasting consumers, they are owed what comes after the last `wait`, or else after this start.
     */
    boolean prepare(Topic topic, boolean isWait) throws Exception {
        topic.oldNamespace = from.queuesOf(topic.namespace + topic.name).isEmpty() ? "" : topic.namespace;
        Collection<MessageQueue> queues = from.queuesOf(topic.oldName());
        if (queues.isEmpty()) {
            System.err.println("RocketMQ has no topic " + topic.namespace + topic.name);
            System.exit(1);
        }
        Set<String> others = new LinkedHashSet<>();
        List<MessageQueue> unread = new ArrayList<>();
        for (MessageQueue queue : queues) {
            Set<String> groups = from.groupsOf(queue);
            others.addAll(groups);
            if (topic.groups.isEmpty() && (isWait || !groups.contains(TOOLS))) unread.add(queue);
        }
        for (MessageQueue queue : unread) {
            long end = from.reader.maxOffset(queue);
            repeat(() -> {
                from.commit(queue, TOOLS, end);
                return true;
            });
        }
        others.removeAll(topic.oldGroups());
        others.remove(TOOLS);
        others.remove(topic.oldName()); // RocketMQ 5.3.3 lists the topic among its groups.
        if (!others.isEmpty()) System.err.println("warning: these groups of " + topic.oldName() + " are left out: " + others);
        return true;
    }

    /** For each TOPIC:GROUP that has not reached the topic's ends, the number of messages up to them. */
    Map<String, Long> countBacklog(Map<Topic, Map<MessageQueue, Long>> ends) throws Exception {
        Map<String, Long> left = new LinkedHashMap<>();
        for (Topic topic : topics) {
            for (String group : topic.groups) {
                for (Map.Entry<MessageQueue, Long> end : ends.get(topic).entrySet()) {
                    long count = end.getValue() - from.offset(end.getKey(), topic.oldNamespace + group);
                    if (count > 0) left.merge(topic.oldName() + ":" + group, count, Long::sum);
                }
            }
        }
        return left;
    }

    /** The ends are read once, so that scheduled messages that come due do not prolong the wait. */
    void awaitBacklog() throws InterruptedException {
        Map<Topic, Map<MessageQueue, Long>> ends = new HashMap<>();
        for (Topic topic : topics) {
            Map<MessageQueue, Long> endsOfTopic = ends.computeIfAbsent(topic, key -> new HashMap<>());
            repeat(() -> {
                for (MessageQueue queue : from.queuesOf(topic.oldName())) {
                    endsOfTopic.put(queue, from.reader.maxOffset(queue));
                }
                return !endsOfTopic.isEmpty();
            });
        }
        repeat(() -> {
            Map<String, Long> left = countBacklog(ends);
            System.out.println(left.isEmpty() ? "no messages are left" : "messages left: " + left);
            return left.isEmpty();
        });
    }

    /**
     * Forwards one batch of the queue, and returns true if nothing was left. A message that all these groups are owed
     * goes to `toAll`, if there is one. Otherwise it goes to `toOne` for each group that is owed it.
     */
    boolean forwardBatch(MessageQueue queue, List<String> groups, Sender toAll, Sender toOne) throws Exception {
        Map<String, Long> next = offsets.computeIfAbsent(queue, key -> new HashMap<>());
        for (String group : groups) {
            if (!next.containsKey(group)) next.put(group, from.offset(queue, group));
        }
        long first = Collections.min(next.values());
        PullResult batch = from.reader.pull(queue, "*", first, 32, TIMEOUT_MS);
        if (batch.getPullStatus() != PullStatus.FOUND) {
            // The offset moves on if RocketMQ has deleted the messages there.
            next.replaceAll((group, offset) -> Math.max(offset, batch.getNextBeginOffset()));
            return batch.getNextBeginOffset() <= first;
        }
        if (batch.getMsgFoundList().isEmpty()) throw new Exception("cannot decode offset " + first + " of " + queue);
        try {
            for (MessageExt message : batch.getMsgFoundList()) {
                long at = message.getQueueOffset();
                if (toAll != null && Collections.max(next.values()) <= at) {
                    toAll.send(message, null);
                    next.replaceAll((group, offset) -> at + 1);
                }
                for (String group : groups) {
                    if (next.get(group) > at) continue;
                    toOne.send(message, group);
                    next.put(group, at + 1);
                }
            }
        } finally {
            for (String group : groups) from.commit(queue, group, next.get(group));
        }
        return false;
    }

    /** Returns true if the queue is finished. After an error it is not, and the other queues have their turn. */
    boolean drain(MessageQueue queue, List<String> groups, Sender toAll, Sender toOne) {
        return attempt(() -> {
            for (boolean isFinished = false; !isFinished; ) {
                working.lock();
                try {
                    isFinished = forwardBatch(queue, groups, toAll, toOne);
                } finally {
                    working.unlock();
                }
            }
            return true;
        });
    }

    /** The topic of a retry or a dead letter, without its namespace. A program's own send to a retry topic has none. */
    static String originOf(MessageExt message, String oldGroup, Topic otherwise) {
        String name = message.getProperty("RETRY_TOPIC");
        String retries = RETRY + oldGroup;
        if (name == null || name.equals(retries)) return otherwise.name;
        if (name.startsWith(retries)) name = name.substring(retries.length() + 1);
        return name.substring(name.indexOf('%') + 1);
    }

    /** Drains the topic of a group's retries or dead letters, which mixes the messages of all its topics. */
    boolean forwardFailed(String prefix, Topic topic, String group) throws Exception {
        String oldGroup = topic.oldNamespace + group;
        Sender sender = (message, unused) ->
                to.sendToGroup(message, originOf(message, oldGroup, topic), topic.namespace + group, prefix.equals(DEAD));
        boolean isFinished = true;
        for (MessageQueue queue : from.queuesOf(prefix + oldGroup)) {
            isFinished &= drain(queue, Collections.singletonList(oldGroup), null, sender);
        }
        return isFinished;
    }

    void forwardMessages(Topic topic) throws Exception {
        Sender toOne = (message, oldGroup) -> to.sendToGroup(
                message, topic.name, topic.namespace + oldGroup.substring(topic.oldNamespace.length()), false);
        for (MessageQueue queue : from.queuesOf(topic.oldName())) {
            drain(queue, topic.oldGroups(), (message, unused) -> to.publish(message, topic), toOne);
        }
        for (String group : topic.groups) {
            String oldGroup = topic.oldNamespace + group;
            forwardFailed(RETRY, topic, group);
            // A group that consumes by POP, as gRPC groups do, has a retry topic for each topic, in one of two forms.
            // The first can also be the retry topic of a group with an underscore, and then this one has no offset in it.
            for (String separator : Arrays.asList("_", "+")) {
                for (MessageQueue queue : from.queuesOf(RETRY + oldGroup + separator + topic.oldName())) {
                    if (from.groupsOf(queue).contains(oldGroup)) {
                        drain(queue, Collections.singletonList(oldGroup), null, toOne);
                    }
                }
            }
        }
    }

    void run(String command) throws InterruptedException {
        for (Topic topic : topics) repeat(() -> prepare(topic, command.equals("wait")));
        if (command.equals("wait")) {
            awaitBacklog();
        } else if (command.equals("dead-letters")) {
            for (Topic topic : topics) {
                for (String group : topic.groups) repeat(() -> forwardFailed(DEAD, topic, group));
            }
        } else {
            while (true) {
                for (Topic topic : topics) {
                    attempt(() -> {
                        forwardMessages(topic);
                        return true;
                    });
                }
                Thread.sleep(PAUSE_MS);
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        if (arguments.length < 4 || !Arrays.asList("wait", "messages", "dead-letters").contains(arguments[2])) {
            System.err.println("usage: Forward FROM_NAME_SERVER TO_GATEWAY wait|messages|dead-letters TOPIC... TOPIC:GROUP...");
            System.exit(2);
        }
        Map<String, Topic> topics = new LinkedHashMap<>();
        for (String name : Arrays.copyOfRange(arguments, 3, arguments.length)) {
            String[] parts = name.split(":", 2);
            Topic topic = topics.computeIfAbsent(parts[0], Topic::new);
            if (parts.length == 2) topic.groups.add(parts[1]);
        }
        Forward forward = new Forward(new RocketMq(arguments[0]), new Holdfast(arguments[1]), topics.values());
        Runtime.getRuntime().addShutdownHook(new Thread(forward.working::lock));
        forward.run(arguments[2]);
        System.exit(0); // The clients have threads of their own.
    }
}
