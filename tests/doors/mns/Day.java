import com.aliyun.mns.client.CloudAccount;
import com.aliyun.mns.client.CloudPullTopic;
import com.aliyun.mns.client.CloudQueue;
import com.aliyun.mns.client.MNSClient;
import com.aliyun.mns.client.TransactionQueue;
import com.aliyun.mns.model.Message;
import com.aliyun.mns.model.QueueMeta;
import com.aliyun.mns.model.RawTopicMessage;
import com.aliyun.mns.model.TopicMeta;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.Vector;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * An ordinary day with the maker's Java client: one producer, two workers that keep their messages invisible while they
 * work, then a topic that three queues pull from. No call throws.
 *
 * <p>usage: java -cp LIBRARIES Day.java ENDPOINT ID SECRET (prints "half" when half of the tasks are done)
 */
public class Day {
    private static final int TASKS = 300;
    private static final Set<String> DONE = ConcurrentHashMap.newKeySet();
    private static final AtomicBoolean HALF = new AtomicBoolean();
    private static volatile Throwable error;

    private static void produce(CloudQueue queue) {
        for (int i = 0; i < TASKS; i += 4) {
            List<Message> batch = new ArrayList<>();
            for (int k = 0; k < 4; k++) {
                Message message = new Message("task " + (i + k));
                message.setPriority(1 + k);
                batch.add(message);
            }
            if (i % 8 == 0) {
                queue.batchPutMessage(batch);
            } else {
                batch.forEach(queue::putMessage);
            }
        }
    }

    private static void work(CloudQueue queue) {
        while (DONE.size() < TASKS && error == null) {
            Message message = queue.popMessage(1);
            if (message == null) {
                continue;
            }
            String receipt = queue.changeMessageVisibilityTimeout(message.getReceiptHandle(), 60);
            queue.deleteMessage(receipt);
            DONE.add(message.getMessageBody());
            if (DONE.size() >= TASKS / 2 && HALF.compareAndSet(false, true)) {
                System.out.println("half");
            }
        }
    }

    private static Thread start(Runnable run) {
        Thread thread = new Thread(() -> {
            try {
                run.run();
            } catch (Throwable thrown) {
                error = thrown;
            }
        });
        thread.start();
        return thread;
    }

    private static void pullTopic(MNSClient client) {
        Vector<String> names = new Vector<>(List.of("day-pull-1", "day-pull-2", "day-pull-3"));
        QueueMeta template = new QueueMeta();
        template.setPollingWaitSeconds(30);
        TopicMeta meta = new TopicMeta();
        meta.setTopicName("day-pull");
        CloudPullTopic topic = client.createPullTopic(meta, names, true, template);
        RawTopicMessage news = new RawTopicMessage();
        news.setBaseMessageBody("hello to all <of> you");
        topic.publishMessage(news);
        for (String name : names) {
            CloudQueue queue = client.getQueueRef(name);
            Message message = queue.popMessage();
            if (message == null || !message.getMessageBodyAsRawString().equals("hello to all <of> you")) {
                throw new IllegalStateException(name + " received " + message);
            }
            queue.deleteMessage(message.getReceiptHandle());
        }
        topic.delete();
    }

    /** A message whose local transaction fails is taken back; the next one is committed. */
    private static void transactions(MNSClient client) {
        QueueMeta meta = new QueueMeta();
        meta.setQueueName("day-trans");
        TransactionQueue queue = client.createTransQueue(meta, message -> true);
        queue.sendTransMessage(new Message("failed"), message -> false);
        queue.sendTransMessage(new Message("done"), message -> true);
        Message message = queue.getInnerQueue().popMessage(30);
        if (!message.getMessageBody().equals("done") || queue.getInnerQueue().getAttributes().getDelayMessages() != 0) {
            throw new IllegalStateException("a transaction was not committed, or not rolled back");
        }
        queue.stopCheckThread();
    }

    /** None comes early. Gives the median of their lateness in ms. */
    private static long schedule(CloudQueue queue) {
        List<Long> late = new ArrayList<>();
        ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
        for (int i = 0; i < 20; i++) {
            timer.schedule(() -> {
                Message message = new Message(Long.toString(System.currentTimeMillis() + 1000));
                message.setDelaySeconds(1);
                queue.putMessage(message);
            }, 50L * i, TimeUnit.MILLISECONDS);
        }
        while (late.size() < 20) {
            Message message = queue.popMessage(30);
            late.add(System.currentTimeMillis() - Long.parseLong(message.getMessageBody()));
            queue.deleteMessage(message.getReceiptHandle());
        }
        late.sort(null);
        if (late.get(0) < 0) {
            throw new IllegalStateException("a delayed message came " + -late.get(0) + " ms early");
        }
        return late.get(late.size() / 2);
    }

    /** A manager renews the visibility in the background, beyond its first end. When it stops, the message comes again. */
    private static void renew(CloudQueue queue) {
        queue.putMessage(new Message("long work"));
        String[] receipt = {queue.popMessage(30).getReceiptHandle()};
        ScheduledExecutorService manager = Executors.newSingleThreadScheduledExecutor();
        manager.scheduleAtFixedRate(
            () -> receipt[0] = queue.changeMessageVisibilityTimeout(receipt[0], 10), 0, 500, TimeUnit.MILLISECONDS);
        if (queue.popMessage(12) != null) {
            throw new IllegalStateException("a message came again while its visibility was renewed");
        }
        manager.shutdown();
        if (queue.popMessage(30).getDequeueCount() != 2) {
            throw new IllegalStateException("a message that was not deleted did not come a second time");
        }
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, thrown) -> {
            thrown.printStackTrace();
            Runtime.getRuntime().halt(1); // The client's threads would keep the process alive.
        });
        MNSClient client = new CloudAccount(arguments[1], arguments[2], arguments[0]).getMNSClient();
        QueueMeta meta = new QueueMeta();
        meta.setQueueName("day-java");
        meta.setVisibilityTimeout(60L);
        meta.setPollingWaitSeconds(30);
        CloudQueue queue = client.createQueue(meta);
        meta.setQueueName("day-java-long");
        meta.setVisibilityTimeout(10L);
        CloudQueue slow = client.createQueue(meta);
        List<Thread> threads = List.of(
            start(() -> renew(slow)), start(() -> produce(queue)), start(() -> work(queue)), start(() -> work(queue)));
        for (Thread thread : threads) {
            thread.join();
        }
        if (error != null) {
            throw new IllegalStateException(error);
        }
        for (int i = 0; i < TASKS; i++) {
            if (!DONE.contains("task " + i)) {
                throw new IllegalStateException("task " + i + " is lost");
            }
        }
        pullTopic(client);
        transactions(client);
        long late = schedule(queue);
        client.close();
        System.out.println(TASKS + " tasks, a renewal, a pull topic, transactions, delays (median lateness "
            + late + " ms)");
        System.exit(0);
    }
}
