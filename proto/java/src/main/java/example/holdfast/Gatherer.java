package example.holdfast;

import example.holdfast.wire.Wire;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;

/** Lets entries with the same key share a request. Nobody waits for company. */
final class Gatherer<K, E, R> {
    /** Returns one result for each entry, by the deadline. */
    interface Sender<K, E, R> {
        List<R> send(K key, List<E> entries, long deadline);
    }

    private final class Batch {
        final List<E> entries = new ArrayList<>();
        final List<CompletableFuture<R>> results = new ArrayList<>();
        final long deadline = caller.deadline();
        long bytes;
    }

    private final class Lane {
        final Deque<Batch> waiting = new ArrayDeque<>();
        int senders;
    }

    private final Caller caller;
    private final int sendersPerKey;
    private final Sender<K, E, R> sender;
    private final Map<K, Lane> lanes = new HashMap<>();

    /** While {@code sendersPerKey} requests with one key are outstanding, further entries collect for the next one. */
    Gatherer(Caller caller, int sendersPerKey, Sender<K, E, R> sender) {
        this.caller = caller;
        this.sendersPerKey = sendersPerKey;
        this.sender = sender;
    }

    static boolean fits(int entries, long bytes) {
        return entries <= Wire.LIMIT_BATCH && bytes <= Wire.LIMIT_BATCH_BYTES;
    }

    /** The future is completed on the sending thread, so what depends on it must not block. */
    CompletableFuture<R> submit(K key, E entry, long bytes) {
        CompletableFuture<R> result = new CompletableFuture<>();
        Lane lane;
        synchronized (this) {
            lane = lanes.computeIfAbsent(key, unused -> new Lane());
            Batch batch = lane.waiting.peekLast();
            // An entry shares the deadline of its batch, so it does not join one that has used much of its time.
            boolean joins = batch != null && fits(batch.entries.size() + 1, batch.bytes + bytes)
                    && caller.deadline() - batch.deadline <= caller.timeout() / 20;
            if (!joins) {
                batch = new Batch();
                lane.waiting.add(batch);
            }
            batch.entries.add(entry);
            batch.results.add(result);
            batch.bytes += bytes;
            if (joins || lane.senders == sendersPerKey) {
                return result;
            }
            lane.senders++;
        }
        caller.threads().execute(() -> drain(key, lane));
        return result;
    }

    /** Submits an entry and waits for its result. */
    R call(K key, E entry, long bytes) {
        if (Thread.currentThread().isInterrupted()) {
            throw Errors.interrupted();
        }
        try {
            return submit(key, entry, bytes).get();
        } catch (InterruptedException e) {
            throw Errors.unknownOutcome(Errors.interrupted());
        } catch (ExecutionException e) {
            throw Errors.unknownOutcome(e.getCause());
        }
    }

    /** Waits until every entry has its result, or until the deadline. */
    synchronized void awaitIdle(long deadline) {
        boolean timeLeft = true;
        while (!lanes.isEmpty() && timeLeft) {
            timeLeft = Time.waitOn(this, deadline);
        }
    }

    private void drain(K key, Lane lane) {
        for (Batch batch = next(key, lane); batch != null; batch = next(key, lane)) {
            try {
                List<R> results = sender.send(key, batch.entries, batch.deadline);
                for (int i = 0; i < batch.results.size(); i++) {
                    batch.results.get(i).complete(results.get(i));
                }
            } catch (RuntimeException | Error e) { // such as OutOfMemoryError, which must not leave callers waiting
                batch.results.forEach(result -> result.completeExceptionally(e));
            }
        }
    }

    private synchronized Batch next(K key, Lane lane) {
        if (lane.waiting.isEmpty() && --lane.senders == 0) {
            lanes.remove(key);
            notifyAll();
        }
        return lane.waiting.poll();
    }
}
