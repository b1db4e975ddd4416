package example.holdfast;

import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;

/** Slots that the workers of several queues share. docs/clients/worker-rules.md, "Several queues", has the rules. */
final class SharedSlots {
    /** A job that gets no slot is released after this time, so that an idle worker can take it. */
    private static final long SHORTEST_WAIT = 200;
    private static final long LONGEST_WAIT = 10_000;
    private static final long STOP_CHECK = 500;

    /** It is fair, and each worker has one thread waiting for it, so they take turns. */
    private final Semaphore free;
    private final int workers;
    /** The jobs of all workers that do not wait behind another of their run. */
    private final AtomicInteger places = new AtomicInteger();

    SharedSlots(int size, int workers) {
        free = new Semaphore(size, true);
        this.workers = workers;
    }

    /** Returns whether it has taken a slot before the worker stops. */
    boolean await(BooleanSupplier isStopping) {
        while (!isStopping.getAsBoolean()) {
            if (take(STOP_CHECK)) {
                return true;
            }
        }
        return false;
    }

    void free() {
        free.release();
    }

    /** Returns whether the caller still has its slot. It loses it if another thread is waiting. */
    boolean keep() {
        free.release();
        return take(0);
    }

    private boolean take(long millis) {
        try {
            return free.tryAcquire(millis, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            return false; // It was meant for a handler that has ended.
        }
    }

    void addPlaces(int change) {
        places.addAndGet(change);
    }

    /** A worker gets the places that the others leave, and always an equal share, so that none starves. */
    int room(int ownPlaces, int capacity) {
        return Math.max(capacity - places.get(), Math.max(capacity / workers, 1) - ownPlaces);
    }

    /** How long a job waits for a slot. It grows while its queue gets none, because each release costs a command. */
    static long patience(long starvedFor) {
        return Math.clamp(starvedFor / 2, SHORTEST_WAIT, LONGEST_WAIT);
    }
}
