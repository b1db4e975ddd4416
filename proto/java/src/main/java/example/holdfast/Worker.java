package example.holdfast;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;

/** Calls a handler for each message of a queue, renews the leases meanwhile, and follows the leader. */
public final class Worker implements AutoCloseable {
    private final Holdfast client;
    private final WorkerBuilder.Options options;
    private final HeldJobs jobs;
    private final Runnable onEnd;
    private final CountDownLatch ended = new CountDownLatch(1);
    private final Thread shutdownHook = new Thread(this::close, "holdfast-shutdown");
    private volatile RuntimeException failure;

    private Worker(Holdfast client, WorkerBuilder.Options options, Runnable onEnd) {
        this.onEnd = onEnd;
        this.client = client;
        this.options = options;
        jobs = new HeldJobs(client, options);
    }

    static Worker start(Holdfast client, WorkerBuilder.Options options, Runnable onEnd) {
        Worker worker = new Worker(client, options, onEnd);
        client.register(worker);
        if (options.stopOnShutdown()) {
            try {
                Runtime.getRuntime().addShutdownHook(worker.shutdownHook);
            } catch (IllegalStateException e) { // the JVM is already shutting down
                worker.stop();
            }
        }
        Thread thread = new Thread(worker::work, "holdfast-worker-" + options.queue());
        thread.setDaemon(false);
        thread.start();
        return worker;
    }

    /** See {@link Holdfast#serve}. */
    static void serve(List<WorkerBuilder> builders) {
        List<Worker> workers = new ArrayList<>();
        CountDownLatch oneEnded = new CountDownLatch(1);
        try {
            builders.forEach(builder -> workers.add(builder.start(true, oneEnded::countDown)));
            oneEnded.await();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            workers.forEach(Worker::stop);
            workers.forEach(Worker::close);
        }
        for (Worker worker : workers) {
            if (worker.failure != null) {
                throw worker.failure;
            }
        }
    }

    /**
     * Begins a graceful stop and returns at once. The worker releases the messages that were not started, lets the
     * handlers finish within the grace period, and then cancels them. None of this counts as a failure.
     */
    public void stop() {
        jobs.stopAccepting();
    }

    /**
     * Waits until the worker has ended.
     *
     * @throws HoldfastException if it could not start, for example because the queue does not exist or the login is
     *     rejected. Later errors are logged and retried, and so is an unreachable cluster.
     * @throws HandlersAbandonedException if too many of its handlers hang
     */
    public void await() throws InterruptedException {
        ended.await();
        if (failure != null) {
            throw failure;
        }
    }

    /** Stops the worker and waits for it, even if interrupted. From one of its own handlers, it only stops it. */
    @Override
    public void close() {
        stop();
        boolean interrupted = false;
        while (ended.getCount() > 0 && !jobs.isHandler(Thread.currentThread())) {
            try {
                ended.await();
            } catch (InterruptedException e) {
                interrupted = true;
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private void work() {
        Subscriber subscriber = new Subscriber(client.caller, options, jobs);
        try {
            client.caller.threads().execute(jobs.leases::renew);
            subscriber.run();
        } catch (RuntimeException e) {
            fail(e);
        } finally {
            try {
                jobs.stopAccepting();
                var streamEnded = CompletableFuture.runAsync(subscriber::endLostStream, client.caller.threads());
                HandlersAbandonedException abandoned = jobs.finish();
                streamEnded.join();
                if (abandoned != null) {
                    fail(abandoned);
                }
                Runtime.getRuntime().removeShutdownHook(shutdownHook);
            } catch (IllegalStateException e) {
                // The JVM is shutting down, and the hook waits for this thread.
            } finally {
                client.unregister(this);
                ended.countDown();
                onEnd.run();
            }
        }
    }

    private void fail(RuntimeException error) {
        failure = error;
        Holdfast.LOG.log(Level.ERROR, "the worker of " + options.queue() + " has ended: " + error.getMessage());
    }
}
