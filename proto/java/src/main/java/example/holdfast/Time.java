package example.holdfast;

import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** Monotonic time. Deadlines are values of {@link #now}, and all spans are in milliseconds. */
final class Time {
    /** The step of the watchdog, and the shortest pause between attempts. */
    static final long TICK = 50;
    /** Beyond any real time, but safe to add to one. */
    static final long FOREVER = Long.MAX_VALUE / 4;

    private static final long ORIGIN = System.nanoTime();

    private Time() {}

    static long now() {
        return (System.nanoTime() - ORIGIN) / 1_000_000;
    }

    static long millis(Duration duration) {
        return duration.compareTo(Duration.ofMillis(FOREVER)) > 0 ? FOREVER : duration.toMillis();
    }

    static String describe(long millis) {
        return millis % 1000 != 0 ? millis + "ms" : Duration.ofMillis(millis).toString().substring(2).toLowerCase();
    }

    static Duration atLeastZero(Duration duration) {
        return duration.isNegative() ? Duration.ZERO : duration;
    }

    static void sleep(long millis) {
        try {
            Thread.sleep(Math.max(millis, 0));
        } catch (InterruptedException e) {
            throw Errors.interrupted();
        }
    }

    /** Returns whether the latch is open. */
    static boolean await(CountDownLatch latch, long millis) {
        try {
            return latch.await(millis, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            throw Errors.interrupted();
        }
    }

    /** Waits briefly for a step that undoes an interrupted call, because the program may be about to exit. */
    static void awaitCleanUp(CountDownLatch done) {
        boolean interrupted = Thread.interrupted();
        try {
            done.await(2 * TICK, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            interrupted = true;
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    /** Waits once on a monitor that the caller holds. Returns false if the deadline had already passed. */
    static boolean waitOn(Object monitor, long deadline) {
        long left = deadline - now();
        try {
            if (left > 0) {
                monitor.wait(left);
            }
        } catch (InterruptedException e) {
            throw Errors.interrupted();
        }
        return left > 0;
    }
}
