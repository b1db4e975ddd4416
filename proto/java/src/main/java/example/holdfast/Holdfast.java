package example.holdfast;

import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.lang.System.Logger;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * A client of a Holdfast cluster. It finds the leader, follows it through failovers, and retries sends so that each is
 * stored once. It is safe for concurrent use; a program needs only one.
 *
 * <p>Calls throw {@link HoldfastException}. An interrupt ends a call with UnknownOutcome if it may yet take effect.
 */
public final class Holdfast implements AutoCloseable {
    static final Logger LOG = System.getLogger("example.holdfast");

    final Caller caller;
    final Settler settler;
    final SuspectTurns suspectTurns = new SuspectTurns();
    private final Producer producer;
    private final Ops ops;
    private final Set<Worker> workers = new HashSet<>();
    private boolean closing;

    Holdfast(Settings settings) {
        Threads threads = Threads.growing("holdfast");
        caller = new Caller(new Finder(settings, threads), threads, settings.timeout(), settings.hooks());
        settler = new Settler(caller);
        producer = new Producer(caller);
        ops = new Ops(caller);
    }

    public static HoldfastBuilder builder() {
        return new HoldfastBuilder();
    }

    /** Returns a handle for a queue, which need not exist yet. */
    public Queue queue(String name) {
        return new Queue(Objects.requireNonNull(name));
    }

    /** Returns a handle for a topic, which need not exist yet. */
    public Topic topic(String name) {
        return new Topic(Objects.requireNonNull(name));
    }

    /** Gives access to every operation of the protocol. */
    public Ops ops() {
        return ops;
    }

    /**
     * Runs up to 256 steps atomically and once, and returns one result for each. If a step fails, nothing changes, and
     * the exception's {@code detail().item()} is its index.
     */
    public List<Wire.TxResult> tx(TxStep... steps) {
        List<String> queues = Stream.of(steps).map(step -> step.queueOfKind).filter(Objects::nonNull).toList();
        return KindQueues.with(this, queues, () -> producer.transact(List.of(steps)));
    }

    /**
     * Runs workers until the JVM shuts down, as on SIGTERM or Ctrl-C, this thread is interrupted, or the client is
     * closed. Returns when all have stopped gracefully. If one fails, this stops the others and throws what
     * {@link Worker#await} would.
     */
    public void serve(WorkerBuilder... builders) {
        Errors.require(builders.length > 0, "serve needs at least one worker");
        Worker.serve(List.of(builders));
    }

    /** Stops the workers gracefully, waits for them and for asynchronous sends, and disconnects. */
    @Override
    public void close() {
        List<Worker> running;
        synchronized (workers) {
            closing = true;
            running = List.copyOf(workers);
        }
        running.forEach(Worker::stop);
        running.forEach(Worker::close);
        boolean interrupted = Thread.interrupted(); // an interrupt is often the reason for closing
        try {
            producer.close();
        } finally {
            caller.finder().close();
            caller.threads().close(1000);
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    void register(Worker worker) {
        synchronized (workers) {
            if (closing) {
                throw Errors.closed();
            }
            workers.add(worker);
        }
    }

    void unregister(Worker worker) {
        synchronized (workers) {
            workers.remove(worker);
        }
    }

    /** Visits all pages of a key's messages, and returns their replies. */
    private static List<Wire.ModifyReply> modifyPages(Supplier<Wire.ModifyReply> modify, Consumer<byte[]> setCursor) {
        List<Wire.ModifyReply> pages = new ArrayList<>();
        try {
            Wire.ModifyReply page;
            do {
                page = modify.get();
                pages.add(page);
                setCursor.accept(page.cursor());
            } while (page.more());
        } catch (HoldfastException | CancellationException e) {
            if (pages.stream().allMatch(page -> page.count() == 0)) {
                throw e;
            }
            // These only say that the last page had nothing to change.
            if (!Errors.has(e, Status.MESSAGE_NOT_FOUND, Status.IN_FLIGHT, Status.INVALID_ARGUMENT)) {
                throw Errors.unknownOutcome(e);
            }
        }
        return pages;
    }

    /** A handle for a named queue. It is safe for concurrent use. */
    public final class Queue {
        private final String name;
        private final Producer.Destination destination;
        private final JobCalls jobs;

        private Queue(String name) {
            this.name = name;
            destination = new Producer.Destination(name, Producer.Route.QUEUE);
            jobs = new JobCalls(ops, name);
        }

        public String name() {
            return name;
        }

        /** Creates the queue with the default attributes. */
        public void create() {
            create(new QueueOptions());
        }

        /** Creates the queue. Succeeds if it exists with these attributes, and throws QueueExists if they differ. */
        public void create(QueueOptions options) {
            ops.queueCreate(new Wire.QueueCreateRequest().queue(name).attributes(options.values));
        }

        /** Creates the queue with the default attributes if it is missing. */
        public void ensure() {
            ensure(new QueueOptions());
        }

        /**
         * Creates the queue if it is missing. Otherwise it sets the given attributes, or throws an error that names
         * the attribute. While nothing differs, the permission to send or receive is enough.
         */
        public void ensure(QueueOptions options) {
            // Workers call this when they start, which they must be able to do in a full cluster.
            var request = new Wire.QueueCreateRequest().queue(name).attributes(options.values);
            try {
                ops.queueCreate(request.ensure(true).update(true).reserve(true));
            } catch (HoldfastException.Unsupported e) {
                // The cluster is at level 10, so the attributes can only be compared.
                request = new Wire.QueueCreateRequest().queue(name).attributes(options.values);
                if (ops.queueCreate(request.ensure(true).reserve(true)).existed() && !options.values.isEmpty()) {
                    compare(options);
                }
            }
        }

        /** Throws QueueExists unless the queue has these attributes. */
        private void compare(QueueOptions options) {
            var shown = ops.queueShow(new Wire.QueueShowRequest().queue(name)).queueInfos().get(0).attributes();
            options.values.forEach((attribute, value) -> {
                // The request has rounded durations up.
                Object wanted = value instanceof Duration time ? Time.millis(time.plusNanos(999_999)) : value;
                if (wanted == null || !wanted.equals(shown.get(attribute))) {
                    HoldfastException differs = Errors.of(Status.QUEUE_EXISTS, "the queue exists with another "
                            + attribute + ", which ensure can change only at cluster level 11: "
                            + "use queue set to change it");
                    differs.detail().element(attribute);
                    throw differs;
                }
            });
        }

        /** Changes attributes of the queue. Throws ForceRequired if that would delete stored data. */
        public void set(QueueOptions options) {
            ops.queueSet(new Wire.QueueSetRequest().queue(name).attributes(options.values));
        }

        /** Changes attributes of the queue, even if that deletes stored data. */
        public void forceSet(QueueOptions options) {
            ops.queueSet(new Wire.QueueSetRequest().queue(name).attributes(options.values).force(true));
        }

        /** Returns the queue's counters. */
        public Wire.QueueInfo stats() {
            Errors.require(!name.isEmpty(), "the queue name is empty"); // the request would list all queues
            List<Wire.QueueInfo> found = ops.stats(new Wire.StatsRequest().queue(name)).queueInfos();
            if (found.size() != 1) {
                throw Errors.of(Status.PROTOCOL_ERROR, "the response describes " + found.size() + " queues");
            }
            return found.get(0);
        }

        /** Stores a message, and returns when a majority of the nodes has it. Concurrent sends share requests. */
        public SendResult send(Outgoing message) {
            return producer.send(destination, List.of(message)).get(0).orThrow();
        }

        /**
         * Sends without waiting for the confirmation. The messages are stored in the order of the calls, except that
         * one which a full queue rejects can be overtaken. Blocks while about 16,000 messages or 32 MiB are
         * unconfirmed. Cancelling the future does not withdraw the message.
         */
        public CompletableFuture<SendResult> sendAsync(Outgoing message) {
            return producer.sendAsync(destination, message);
        }

        /**
         * Sends any number of messages. This is not atomic. If any message fails, the first error is thrown, and its
         * {@link HoldfastException#results} say which messages are stored.
         */
        public List<SendResult> sendBatch(List<Outgoing> messages) {
            return SendResult.allOrThrow(producer.send(destination, messages));
        }

        /** Returns the status of a job in any state. Its state is UNKNOWN if the queue knows no such job. */
        public Wire.Job status(Target target) {
            return jobs.status(target);
        }

        /** Waits until a job has ended or is unknown, and returns its status. */
        public Wire.Job await(Target target) {
            return jobs.await(target, Time.FOREVER);
        }

        /** Like {@link #await(Target)}, but returns the current status when the timeout has passed. */
        public Wire.Job await(Target target, Duration timeout) {
            return jobs.await(target, Time.millis(Time.atLeastZero(timeout)));
        }

        /** Lists the jobs that have ended, newest first. */
        public List<Wire.Job> finished(FinishedOptions options) {
            return jobs.finished(options);
        }

        /** Returns a handle for a bundle whose final job goes to this queue. This does not open the bundle. */
        public Bundle bundle(String bundleName) {
            return new Bundle(Holdfast.this, name, Objects.requireNonNull(bundleName));
        }

        /** Lists up to {@code limit} bundles (at most 1,000) whose names come after {@code after}, which may be null. */
        public List<Wire.BundleInfo> bundles(String after, int limit) {
            return ops.bundleList(new Wire.BundleListRequest().queue(name).after(after).limit(limit)).bundles();
        }

        /**
         * Removes the scheduled messages with a key. Throws MessageNotFound, InFlight or InvalidArgument if the
         * message is gone, leased or ready.
         */
        public void cancel(String key, CancelOption... options) {
            cancelWithReport(Target.key(key), options);
        }

        /** Like {@link #cancel}, but also takes an id, and tells how many messages were left. */
        public CancelReport cancelWithReport(Target target, CancelOption... options) {
            List<CancelOption> chosen = List.of(options);
            var request = new Wire.ModifyRequest().kind(Wire.ModifyKind.CANCEL).id(target.id).key(target.key)
                    .tag(target.tag).includeReady(chosen.contains(CancelOption.INCLUDE_READY));
            if (chosen.contains(CancelOption.REVOKE)) {
                request.revoke(true);
            }
            CancelReport report = new CancelReport(0, 0, "");
            for (Wire.ModifyReply page : modify(request)) {
                String explanation = page.explanation().isEmpty() ? report.explanation() : page.explanation();
                report = new CancelReport(report.cancelled() + page.count(), report.left() + page.skipped(), explanation);
            }
            return report;
        }

        /**
         * Makes the scheduled messages with a key ready after a delay. Throws MessageNotFound, InFlight or
         * InvalidArgument if the message is gone, leased or ready.
         */
        public void reschedule(String key, Duration delay) {
            modify(new Wire.ModifyRequest().kind(Wire.ModifyKind.RESCHEDULE).key(key).delay(Time.atLeastZero(delay)));
        }

        /** Like {@link #reschedule(String, Duration)}, with a point in time. */
        public void reschedule(String key, Instant time) {
            modify(new Wire.ModifyRequest().kind(Wire.ModifyKind.RESCHEDULE).key(key).deliverAt(time));
        }

        private List<Wire.ModifyReply> modify(Wire.ModifyRequest request) {
            return modifyPages(() -> ops.modify(request.queue(name)), request::cursor);
        }

        /** Creates or replaces the rule with this key, by which the cluster sends a message repeatedly. */
        public void recur(String key, Schedule schedule, Outgoing message) {
            var request = new Wire.RecurSetRequest().queue(name).key(key).template(message.entry());
            schedule.fill.accept(request);
            ops.recurSet(request);
        }

        /** Sends the message of the rule with this key now, and returns its id. The schedule stays as it is. */
        public String runRecurring(String key) {
            return ops.recurRun(new Wire.RecurRunRequest().queue(name).key(key)).id();
        }

        /** Removes the rule with this key. */
        public void removeRecurring(String key) {
            ops.recurRemove(new Wire.RecurRemoveRequest().queue(name).key(key));
        }

        /** Makes the gateways POST the queue's messages to a URL. The settings are those of "holdfast push set". */
        public void setPush(String url, Map<String, ?> settings) {
            Map<String, Object> values = new HashMap<>(settings);
            values.replaceAll((setting, value) -> value instanceof Duration time ? Time.millis(time) : value);
            values.put("url", url);
            ops.pushSet(new Wire.PushSetRequest().queue(name).attributes(values));
        }

        /** Stops pushing. The messages stay in the queue. */
        public void removePush() {
            ops.pushRemove(new Wire.PushRemoveRequest().queue(name));
        }

        /** Configures a worker that calls the handler for each message. */
        public WorkerBuilder worker(Handler handler) {
            return new WorkerBuilder(Holdfast.this, name, Objects.requireNonNull(handler));
        }

        /**
         * Leases up to {@code max} messages, and waits up to a minute for the first. The caller has to extend and
         * settle them, and must not start one with {@code details().follows()} until the previous one is acked.
         */
        public List<Message> receive(int max, Duration wait) {
            var request = new Wire.ReceiveRequest().queues(List.of(name)).max(max).waitTime(wait);
            try {
                return ops.receive(request.attempt(Session.randomId())).messages().stream()
                        .map(record -> new Message(Holdfast.this, name, record)).toList();
            } catch (HoldfastException.UnknownOutcome e) {
                caller.undoReceive(name, request.attempt());
                throw e;
            }
        }

        /** The step of a transaction that sends a message to the queue. */
        public TxStep txSend(Outgoing message) {
            return new TxStep(() -> new Wire.TxItem().queue(name).kind(Wire.TxKind.SEND).send(message.entry()), null);
        }

        /** The step of a transaction that cancels the messages with a key. */
        public TxStep txCancel(String key, CancelOption... options) {
            List<CancelOption> chosen = List.of(options);
            var cancel = new Wire.Cancel().key(key).includeReady(chosen.contains(CancelOption.INCLUDE_READY))
                    .revoke(chosen.contains(CancelOption.REVOKE));
            return new TxStep(() -> new Wire.TxItem().queue(name).kind(Wire.TxKind.CANCEL).cancel(cancel), null);
        }
    }

    /** A handle for a topic, which copies each published message to the queues that subscribe to it. */
    public final class Topic {
        private final String name;

        private Topic(String name) {
            this.name = name;
        }

        /** Creates the topic unless it exists. */
        public void create() {
            ops.topicCreate(new Wire.TopicCreateRequest().topic(name));
        }

        /** Makes a queue receive the messages whose tag matches a filter, such as "a || b", or "*" for all. */
        public void subscribe(String queue, String filter) {
            ops.topicSubscribe(new Wire.TopicSubscribeRequest().topic(name).queue(queue).filter(filter));
        }

        /** Makes a queue receive the messages whose attributes match an expression, such as "region = 'eu'". */
        public void subscribeWhere(String queue, String where) {
            ops.topicSubscribe(new Wire.TopicSubscribeRequest().topic(name).queue(queue).where(where));
        }

        /** Stores a message in all matching queues atomically. */
        public SendResult publish(Outgoing message) {
            var destination = new Producer.Destination(name, Producer.Route.TOPIC);
            return producer.send(destination, List.of(message)).get(0).orThrow();
        }

        /** Publishes any number of messages, and reports on them like {@link Queue#sendBatch}. */
        public List<SendResult> publishBatch(List<Outgoing> messages) {
            var destination = new Producer.Destination(name, Producer.Route.TOPIC);
            return SendResult.allOrThrow(producer.send(destination, messages));
        }

        /** Lets the topic hold a message until its delay or delivery time. The subscribers of that moment get it. */
        public SendResult publishWhenDue(Outgoing message) {
            var destination = new Producer.Destination(name, Producer.Route.TOPIC_WHEN_DUE);
            return producer.send(destination, List.of(message)).get(0).orThrow();
        }

        /** Removes the messages of {@link #publishWhenDue} with a key. Throws MessageNotFound if there is none. */
        public void cancel(String key) {
            modify(new Wire.TopicModifyRequest().kind(Wire.ModifyKind.CANCEL).key(key));
        }

        /** Makes the messages of {@link #publishWhenDue} with a key due after a delay. */
        public void reschedule(String key, Duration delay) {
            var request = new Wire.TopicModifyRequest().kind(Wire.ModifyKind.RESCHEDULE);
            modify(request.key(key).delay(Time.atLeastZero(delay)));
        }

        private void modify(Wire.TopicModifyRequest request) {
            modifyPages(() -> ops.topicModify(request.topic(name)), request::cursor);
        }

        /** Stores a message that no queue gets until it is committed, and returns its id. */
        public String prepare(Outgoing message) {
            return producer.prepare(name, message);
        }

        /** Publishes a prepared message. Throws AlreadyDecided if it was rolled back. */
        public void commit(String id) {
            ops.topicDecide(new Wire.TopicDecideRequest().topic(name).id(id).kind(Wire.Decision.COMMIT));
        }

        /** Discards a prepared message. Throws AlreadyDecided if it was committed. */
        public void rollback(String id) {
            ops.topicDecide(new Wire.TopicDecideRequest().topic(name).id(id).kind(Wire.Decision.ROLLBACK));
        }

        /**
         * Returns up to {@code max} prepared messages that are still undecided, and waits up to a minute for the first.
         * Commit or roll back each by its id. One that you leave undecided is offered again later.
         */
        public List<Wire.Message> check(int max, Duration wait) {
            return check(null, max, wait);
        }

        /**
         * Like {@link #check(int, Duration)}, but takes only the messages whose tag matches a filter, such as "a || b".
         * Use it if several services prepare messages for one topic.
         */
        public List<Wire.Message> check(String filter, int max, Duration wait) {
            var request = new Wire.TopicCheckRequest().topic(name).filter(filter);
            return ops.topicCheck(request.max(max).waitTime(wait)).messages();
        }
    }
}
