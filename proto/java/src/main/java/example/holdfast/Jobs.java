package example.holdfast;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;

/** The kinds of jobs of an application, and the worker that runs them. docs/kinds.md describes their stored form. */
public final class Jobs implements AutoCloseable {
    private static final int CONCURRENCY = 10;

    private final Holdfast client;
    private final Map<String, Kind<?, ?>> kinds = new LinkedHashMap<>();

    /** Uses a client with the default options, which connects at its first call. */
    public Jobs() {
        this(Holdfast.builder().build());
    }

    public Jobs(Holdfast client) {
        this.client = client;
    }

    /** For everything else, such as transactions and statuses. */
    public Holdfast client() {
        return client;
    }

    /** Declares a kind without a result. Its name is stored with each job. */
    public <A> Kind<A, Void> kind(String name, Class<A> arguments) {
        return kind(name, arguments, Void.class);
    }

    /** Declares a kind with a result. */
    public synchronized <A, R> Kind<A, R> kind(String name, Class<A> arguments, Class<R> result) {
        Kind<A, R> kind = new Kind<>(client, name, arguments, result);
        Errors.require(kinds.putIfAbsent(name, kind) == null, "there are two kinds named " + name);
        return kind;
    }

    /** Sets the declared schedules, and removes the others that this call has set for the same application. */
    public void setSchedules(String application) {
        new KindSchedules(client, application).set(all());
    }

    /** Runs the jobs of all kinds that have a handler, ten at a time, as {@link Holdfast#serve} does. */
    public void work() {
        work(worker -> {});
    }

    /** Works with options, such as {@code worker -> worker.concurrency(20)}, which counts for all queues together. */
    public void work(Consumer<WorkerBuilder> options) {
        workOn(queues(), options);
    }

    /** Like {@link #work(Consumer)}, for the kinds of some queues. */
    public void workOn(Collection<String> queues, Consumer<WorkerBuilder> options) {
        Errors.require(!queues.isEmpty(), "no kind has a handler");
        List<WorkerBuilder> workers = new ArrayList<>();
        List<WorkerBuilder> sharing = new ArrayList<>();
        for (String queue : queues.stream().distinct().toList()) {
            List<Kind<?, ?>> handled = handledIn(queue);
            Errors.require(!handled.isEmpty(), "no kind with a handler has the queue " + queue);
            List<Kind<?, ?>> single = handled.stream().filter(kind -> kind.batchSize == 0).toList();
            if (!single.isEmpty()) {
                sharing.add(workerOf(single, options));
            }
            handled.stream().filter(kind -> kind.batchSize != 0)
                    .forEach(kind -> workers.add(workerOf(List.of(kind), options).concurrency(kind.batchSize).ahead(0)));
        }
        if (sharing.size() > 1) {
            SharedSlots slots = new SharedSlots(sharing.get(0).concurrency, sharing.size());
            sharing.forEach(worker -> worker.slots = slots);
        }
        workers.addAll(sharing);
        KindQueues.create(client, queues);
        Worker.serve(workers);
    }

    /** The names of the queues that have a kind with a handler. */
    public List<String> queues() {
        return all().stream().filter(Kind::hasHandler).map(kind -> kind.queue()).distinct().toList();
    }

    /** Closes the client. */
    @Override
    public void close() {
        client.close();
    }

    private synchronized List<Kind<?, ?>> all() {
        return List.copyOf(kinds.values());
    }

    private List<Kind<?, ?>> handledIn(String queue) {
        return all().stream().filter(kind -> kind.hasHandler() && kind.queue().equals(queue)).toList();
    }

    private WorkerBuilder workerOf(List<Kind<?, ?>> own, Consumer<WorkerBuilder> options) {
        WorkerBuilder worker = client.queue(own.get(0).queue()).worker(dispatcherOf(own, true)).concurrency(CONCURRENCY);
        options.accept(worker);
        return worker.kinds(limitsOf(own));
    }

    /** A worker for a test, whose batches have one job. {@code build} gets the handler of all kinds of the queue. */
    WorkerBuilder testWorker(String queue, Function<Handler, WorkerBuilder> build) {
        return build.apply(dispatcherOf(handledIn(queue), false)).kinds(limitsOf(handledIn(queue)));
    }

    private static Handler dispatcherOf(List<Kind<?, ?>> own, boolean gathers) {
        Map<String, Handler> handlers = new HashMap<>();
        own.forEach(kind -> handlers.put(kind.name(), kind.handler(gathers)));
        return job -> handlers.get(job.tag()).handle(job);
    }

    private static Map<String, WorkerBuilder.Limits> limitsOf(List<Kind<?, ?>> own) {
        Map<String, WorkerBuilder.Limits> limits = new LinkedHashMap<>();
        own.forEach(kind -> limits.put(kind.name(), kind.limits()));
        return limits;
    }
}
