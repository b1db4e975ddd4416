package shop;

import example.holdfast.Worker;
import example.holdfast.WorkerBuilder;
import java.util.List;
import org.springframework.context.SmartLifecycle;

/**
 * Starts workers when all beans are ready, and stops them before any bean is destroyed. A running handler can therefore
 * still use the data source and the client.
 */
class Workers implements SmartLifecycle {
    private final List<WorkerBuilder> builders;
    private volatile List<Worker> running = List.of();

    Workers(WorkerBuilder... builders) {
        this.builders = List.of(builders);
    }

    @Override
    public void start() {
        running = builders.stream().map(WorkerBuilder::start).toList();
        running.forEach(worker -> new Thread(() -> exitIfFailed(worker), "worker-watch").start());
    }

    @Override
    public void stop() {
        running.forEach(Worker::stop); // all at once, so that their grace periods overlap
        running.forEach(Worker::close);
        running = List.of();
    }

    @Override
    public boolean isRunning() {
        return !running.isEmpty();
    }

    /** Without its worker, the application must not look healthy. The client has logged the error. */
    private static void exitIfFailed(Worker worker) {
        try {
            worker.await();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (RuntimeException e) {
            System.exit(1); // runs Spring's shutdown hook
        }
    }
}
