package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.UnaryOperator;

/**
 * A kind of job, from {@link Jobs#kind}. Set its options and its handler before you use it; after that it is safe for
 * concurrent use.
 *
 * @param <A> the arguments, usually a record. Each component that is not an Optional must be in a job's body.
 * @param <R> the result
 */
public final class Kind<A, R> {
    /** Runs a job. It can throw what a {@link Handler} can. */
    @FunctionalInterface
    public interface Action<A> {
        void run(A args, Message job) throws Exception;
    }

    /** Runs a job, and returns its result. */
    @FunctionalInterface
    public interface Computation<A, R> {
        R run(A args, Message job) throws Exception;
    }

    /** Runs many jobs. What it throws is the error of all that have none. Its time limit is that of the first job. */
    @FunctionalInterface
    public interface BatchAction<A> {
        void run(List<BatchJob<A>> jobs) throws Exception;
    }

    /** The columns of a job for the outbox table. The priority may be null. */
    public record OutboxRow(String queue, String tag, String body, Integer priority) {}

    private static final int MOST_TRIES = 1_000_000;

    Schedule schedule;
    int batchSize;

    private final Holdfast client;
    private final String name;
    private final Class<A> argumentType;
    private final Class<R> resultType;
    private String queue = "default";
    private int tries;
    private long timeLimit;
    private long batchWait;
    private Integer priority;
    /** Its argument says whether a batch may have more than one job. */
    private Function<Boolean, Action<A>> newAction;

    Kind(Holdfast client, String name, Class<A> argumentType, Class<R> resultType) {
        Errors.require(name.matches("\\w[\\w.:/-]*") && name.length() <= Wire.LIMIT_TAG,
                "the name of a kind has 1 to " + Wire.LIMIT_TAG + " letters, digits and . _ - : /, not " + name);
        this.client = client;
        this.name = name;
        this.argumentType = argumentType;
        this.resultType = resultType;
    }

    /** The tag of its jobs. */
    public String name() {
        return name;
    }

    public String queue() {
        return queue;
    }

    /** The default is "default". */
    public Kind<A, R> queue(String queueName) {
        queue = Objects.requireNonNull(queueName);
        return this;
    }

    /** A job that has failed this often becomes a dead letter. By default it is retried for ever. */
    public Kind<A, R> tries(int count) {
        Errors.require(count >= 1 && count <= MOST_TRIES, "tries must be 1 to " + MOST_TRIES);
        tries = count;
        return this;
    }

    /** A handler that runs for this long is cancelled, and its attempt fails. The default is 12 hours. */
    public Kind<A, R> timeLimit(Duration time) {
        Errors.require(Time.millis(time) > 0, "timeLimit must be at least a millisecond");
        timeLimit = Time.millis(time);
        return this;
    }

    /** From 1, which runs first, to 16. */
    public Kind<A, R> priority(int level) {
        priority = level;
        return this;
    }

    /** {@link Jobs#setSchedules} has the cluster send jobs at these times. They have no arguments. */
    public Kind<A, R> schedule(Schedule times) {
        schedule = times;
        return this;
    }

    /** Gives the kind its handler. A program that only sends the kind needs none. */
    public Kind<A, R> handle(Action<A> action) {
        return setAction(gathers -> action);
    }

    /** Like {@link #handle}, and stores what the handler returns. */
    public Kind<A, R> handleWithResult(Computation<A, R> computation) {
        return handle((args, job) -> {
            R result = computation.run(args, job);
            try {
                job.setResult(Json.encode(result));
            } catch (RuntimeException e) { // A retry would only repeat the work.
                throw new Reject(name + " has done its work, but its result cannot be stored: " + e.getMessage());
            }
        });
    }

    /** Gives the kind a handler that takes up to {@code size} jobs at once. A job waits up to {@code within}. */
    public Kind<A, R> handleBatch(int size, Duration within, BatchAction<A> action) {
        Errors.require(size >= 1 && size <= Wire.LIMIT_CREDIT, "size must be 1 to " + Wire.LIMIT_CREDIT);
        setAction(gathers -> new Batcher<>(gathers ? size : 1, batchWait, action));
        batchSize = size;
        batchWait = Time.millis(Time.atLeastZero(within));
        return this;
    }

    private Kind<A, R> setAction(Function<Boolean, Action<A>> factory) {
        Errors.require(newAction == null, "the kind " + name + " already has a handler");
        newAction = factory;
        return this;
    }

    boolean hasHandler() {
        return newAction != null;
    }

    WorkerBuilder.Limits limits() {
        return new WorkerBuilder.Limits(tries, timeLimit == 0 ? 0 : timeLimit + batchWait);
    }

    Handler handler(boolean gathers) {
        Action<A> action = newAction.apply(gathers);
        return job -> {
            if (tries != 0 && job.failures() >= tries) {
                String lastError = job.details().lastError();
                throw new Reject("it has used up its tries (" + tries + "); its last error was: " + lastError);
            }
            action.run(argumentsOf(job.body()), job);
        };
    }

    private A argumentsOf(byte[] body) {
        try {
            return Objects.requireNonNull(Json.decode(body, argumentType), "it must be an object");
        } catch (Json.Mismatch | NullPointerException e) {
            throw new Reject("the body of " + name + " is invalid: " + e.getMessage());
        }
    }

    /** The job that a schedule sends. */
    Outgoing scheduledJob() {
        try {
            Json.decode(new byte[0], argumentType);
        } catch (Json.Mismatch e) {
            throw Errors.of(Wire.Status.INVALID_ARGUMENT, "a scheduled job has no arguments, but " + e.getMessage());
        }
        return withBody("{}", UnaryOperator.identity());
    }

    private String bodyOf(A args) {
        String body = Json.encode(args);
        Errors.require(body.startsWith("{"), "the arguments of " + name + " must be a record");
        return body;
    }

    private Outgoing withBody(String body, UnaryOperator<Outgoing> options) {
        Outgoing job = Outgoing.json(body);
        return options.apply(priority == null ? job : job.priority(priority)).tag(name);
    }

    /** A job that is not sent yet, as for {@link Holdfast.Queue#sendBatch}. */
    public Outgoing outgoing(A args) {
        return withBody(bodyOf(args), UnaryOperator.identity());
    }

    /** Sends a job, and returns when a majority of the nodes has stored it. */
    public Sent<R> send(A args) {
        return send(args, UnaryOperator.identity());
    }

    /** Sends a job with options, such as {@code job -> job.delay(time).key("order-17")}. */
    public Sent<R> send(A args, UnaryOperator<Outgoing> options) {
        Outgoing job = withBody(bodyOf(args), options);
        return sent(KindQueues.with(client, List.of(queue), () -> client.queue(queue).send(job)).id());
    }

    /** Sends a job for each of {@code args}, in few requests. This is not atomic. */
    public void sendAll(List<A> args, UnaryOperator<Outgoing> options) {
        List<Outgoing> jobs = args.stream().map(each -> withBody(bodyOf(each), options)).toList();
        KindQueues.create(client, List.of(queue));
        client.queue(queue).sendBatch(jobs);
    }

    /** The step of a transaction that sends a job. */
    public TxStep txSend(A args) {
        return txSend(args, UnaryOperator.identity());
    }

    /** Like {@link #txSend(Object)}, with options. */
    public TxStep txSend(A args, UnaryOperator<Outgoing> options) {
        return new TxStep(client.queue(queue).txSend(withBody(bodyOf(args), options)).item, null, queue);
    }

    /** The job with this id, which another process may have sent. */
    public Sent<R> sent(String id) {
        return new Sent<>(client.queue(queue), id, resultType);
    }

    /** Cancels the kind's jobs with a key, or the job with an id, even running ones, and returns their number. */
    public long cancel(Target target) {
        try {
            return client.queue(queue)
                    .cancelWithReport(target.ofKind(name), CancelOption.INCLUDE_READY, CancelOption.REVOKE).cancelled();
        } catch (HoldfastException.MessageNotFound | HoldfastException.QueueNotFound e) {
            return 0;
        }
    }

    /** Opens a bundle whose final job is of this kind. Send its parts with {@link Outgoing#partOf}. */
    public Bundle openBundle() {
        return openBundle(UUID.randomUUID().toString(), new BundleOptions());
    }

    /** Like {@link #openBundle()}, with a name of your own and options. */
    public Bundle openBundle(String bundleName, BundleOptions options) {
        Bundle bundle = client.queue(queue).bundle(bundleName);
        KindQueues.with(client, List.of(queue), () -> bundle.open(options));
        return bundle;
    }

    /** Closes a bundle with a job of this kind, which runs once, when all parts are done. */
    public void closeBundle(Bundle bundle, A args) {
        Errors.require(bundle.queue().equals(queue),
                "the final job of " + bundle.name() + " goes to " + bundle.queue() + ", but " + name + " to " + queue);
        bundle.close(outgoing(args));
    }

    /** A job as a row of the outbox table. */
    public OutboxRow outboxRow(A args) {
        return new OutboxRow(queue, name, bodyOf(args), priority);
    }
}
