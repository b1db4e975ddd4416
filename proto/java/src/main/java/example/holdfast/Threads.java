package example.holdfast;

import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BiFunction;

/** A pool of daemon threads. */
final class Threads implements Executor {
    private final ExecutorService pool;

    private Threads(ExecutorService pool) {
        this.pool = pool;
    }

    /** A few threads for many short tasks. It grows only while a task waits for a future. */
    static Threads forCallbacks() {
        // The default is the system's loader, which does not know the classes inside a Spring Boot jar or a war.
        ClassLoader loader = Thread.currentThread().getContextClassLoader();
        return new Threads(new ForkJoinPool(Math.max(Runtime.getRuntime().availableProcessors(), 2), pool -> {
            var thread = ForkJoinPool.defaultForkJoinWorkerThreadFactory.newThread(pool);
            thread.setContextClassLoader(loader);
            return thread;
        }, null, true));
    }

    /** A thread for each task that is running. */
    static Threads growing(String name) {
        return growing(name, Thread::new);
    }

    static Threads growing(String name, BiFunction<Runnable, String, Thread> newThread) {
        AtomicInteger count = new AtomicInteger();
        return new Threads(Executors.newCachedThreadPool(task -> {
            Thread thread = newThread.apply(task, name + "-" + count.incrementAndGet());
            thread.setDaemon(true);
            return thread;
        }));
    }

    /** After {@link #close}, the task runs on the calling thread, where it finds the client closed. */
    @Override
    public void execute(Runnable task) {
        try {
            pool.execute(task);
        } catch (RejectedExecutionException e) {
            task.run();
        }
    }

    /** Lets each thread end with its task, and waits up to the given time for that. */
    void close(long millis) {
        pool.shutdown();
        try {
            pool.awaitTermination(millis, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
