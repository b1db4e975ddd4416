package example.holdfast;

import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;
import java.util.function.LongFunction;
import java.util.function.Predicate;

/** Sends, publishes and runs transactions. */
final class Producer {
    /** Larger messages gain nothing from sharing a request. */
    private static final int GATHER_BYTES = 64 << 10;
    /** The bound of unconfirmed asynchronous sends, in which each counts as its size plus the overhead. */
    private static final int BACKLOG_BYTES = 32 << 20;
    private static final int OVERHEAD_BYTES = 2048;

    enum Route { QUEUE, TOPIC, TOPIC_WHEN_DUE }

    /** {@code reserve} and {@code overfill} ask for more room than a producer gets. */
    record Destination(String name, Route route, boolean reserve, boolean overfill) {
        Destination(String name, Route route) {
            this(name, route, false, false);
        }
    }

    /** A message with the state of its attempts. */
    private static final class Part {
        final Wire.SendEntry entry;
        final Allowance allowance = Allowance.CURRENT.get();
        Destination to;
        SendResult result;
        /** Whether it has been counted against the allowance. */
        boolean isCounted;

        Part(Destination to, Wire.SendEntry entry) {
            this.to = to;
            this.entry = entry;
        }

        boolean isRetriable() {
            return Errors.isRetriable(result.error());
        }

        boolean needsReserve() {
            return allowance != null && Errors.lacksRoom(result.error());
        }

        boolean needsOverfill() {
            return needsReserve() && !to.overfill && Errors.isQueueLimit(result.error());
        }

        void askWithinAllowance() {
            isCounted = true;
            boolean isOwn = to.route == Route.QUEUE && to.name.equals(allowance.ownQueue);
            to = new Destination(to.name, to.route, allowance.take(size(entry)), isOwn);
        }

        void askAfterWait() {
            allowance.renew();
            to = new Destination(to.name, to.route, true, Errors.isQueueLimit(result.error()));
        }
    }

    private final Caller caller;
    private final Session session;
    private final Gatherer<Destination, Wire.SendEntry, SendResult> blocking;
    private final Gatherer<Destination, Part, SendResult> ordered;
    private final FanOut fanOut = new FanOut();
    private final Threads callbacks = Threads.forCallbacks();
    private final Semaphore backlog = new Semaphore(BACKLOG_BYTES, true);
    // A rejected asynchronous send holds up all that follow it, so their handlers wait too.
    private final Map<Part, Destination> unconfirmedOfHandlers = new ConcurrentHashMap<>();
    private final Map<Destination, Long> pausedUntil = new ConcurrentHashMap<>();

    Producer(Caller caller) {
        this.caller = caller;
        session = new Session(caller);
        blocking = new Gatherer<>(caller, 4, this::gathered);
        // One request at a time keeps the order of asynchronous sends across failovers.
        ordered = new Gatherer<>(caller, 1, this::sendInOrder);
    }

    List<SendResult> send(Destination to, List<Outgoing> messages) {
        List<Wire.SendEntry> entries = messages.stream().map(Outgoing::entry).toList();
        Consumer<Throwable> done = caller.hooks().onSend(to.name, entries);
        Throwable failure = null;
        try {
            long deadline = caller.deadline();
            List<SendResult> results = entries.size() == 1 && size(entries.get(0)) <= GATHER_BYTES
                    ? List.of(blocking.call(to, entries.get(0), size(entries.get(0))))
                    : attempt(to, entries, deadline);
            List<Part> parts = entries.stream().map(entry -> new Part(to, entry)).toList();
            results = retry(parts, results, deadline, new Backoff());
            failure = results.stream().map(SendResult::error).filter(Objects::nonNull).findFirst().orElse(null);
            return results;
        } catch (RuntimeException e) {
            failure = e;
            throw e;
        } finally {
            done.accept(failure);
        }
    }

    CompletableFuture<SendResult> sendAsync(Destination to, Outgoing message) {
        Wire.SendEntry entry = message.entry();
        Consumer<Throwable> done = caller.hooks().onSend(to.name, List.of(entry));
        long size = size(entry);
        int weight = (int) Math.min(size + OVERHEAD_BYTES, BACKLOG_BYTES);
        CompletableFuture<SendResult> sent;
        try {
            backlog.acquire(weight);
            Part part = new Part(to, entry);
            if (part.allowance != null) {
                unconfirmedOfHandlers.put(part, to);
                notePause(part, to);
            }
            sent = ordered.submit(to, part, size).whenComplete((result, error) -> {
                unconfirmedOfHandlers.remove(part);
                backlog.release(weight);
            });
        } catch (InterruptedException e) {
            sent = CompletableFuture.failedFuture(Errors.interrupted());
        }
        // The caller's callbacks may block, so they get another thread than the sender's.
        CompletableFuture<SendResult> future = new CompletableFuture<>();
        sent.whenCompleteAsync((result, crash) -> {
            Throwable error = crash != null ? crash : result.error();
            try {
                done.accept(error);
            } finally {
                if (error == null) {
                    future.complete(result);
                } else {
                    future.completeExceptionally(error);
                }
            }
        }, callbacks);
        return future;
    }

    private List<SendResult> sendInOrder(Destination to, List<Part> parts, long deadline) {
        Backoff backoff = new Backoff(millis -> {
            pausedUntil.put(to, Time.now() + millis);
            unconfirmedOfHandlers.forEach(this::notePause);
        });
        try {
            return retry(parts, gathered(to, entriesOf(parts), deadline), deadline, backoff);
        } finally {
            pausedUntil.remove(to);
        }
    }

    private void notePause(Part part, Destination to) {
        Long end = pausedUntil.get(to);
        if (end != null) {
            part.allowance.notePause(end - Time.now());
        }
    }

    /** Sends the entries with a temporary error again, under a new number: the old one would bring the same results. */
    private List<SendResult> retry(List<Part> parts, List<SendResult> first, long deadline, Backoff backoff) {
        if (first.stream().allMatch(result -> result.error() == null)) {
            return new ArrayList<>(first);
        }
        record(parts, first);
        repeatWithinAllowance(parts, deadline);

        List<Part> chosen = select(parts, Part::isRetriable);
        while (!chosen.isEmpty() && backoff.pause(chosen.get(0).result.error(), deadline, caller.timeout())) {
            repeat(chosen, deadline);
            // A lack of room may show only after another rejection, such as a pause, has ended.
            repeatWithinAllowance(parts, deadline);
            chosen = select(parts, Part::isRetriable);
        }

        repeatAfterWait(select(parts, Part::needsReserve), deadline);
        // A full budget or disk can have hidden that the queue is full too.
        repeatAfterWait(select(parts, Part::needsOverfill), deadline);
        return new ArrayList<>(parts.stream().map(part -> part.result).toList());
    }

    private void repeatWithinAllowance(List<Part> parts, long deadline) {
        List<Part> chosen = select(parts, part -> part.needsReserve() && !part.isCounted);
        chosen.forEach(Part::askWithinAllowance);
        repeat(chosen, deadline);
    }

    private void repeatAfterWait(List<Part> parts, long deadline) {
        if (!Thread.currentThread().isInterrupted() && Time.now() < deadline) {
            parts.forEach(Part::askAfterWait);
            repeat(parts, deadline);
        }
    }

    /** Makes one more attempt for each part, in order. Neighbours that ask for the same room share a request. */
    private void repeat(List<Part> parts, long deadline) {
        for (int start = 0, end = 0; start < parts.size(); start = end) {
            Destination to = parts.get(start).to;
            while (end < parts.size() && parts.get(end).to.equals(to)) {
                end++;
            }
            List<Part> neighbours = parts.subList(start, end);
            record(neighbours, gathered(to, entriesOf(neighbours), deadline));
        }
    }

    private static void record(List<Part> parts, List<SendResult> results) {
        for (int i = 0; i < parts.size(); i++) {
            // Overfilling needs the permission to receive.
            if (!parts.get(i).to.overfill || !Errors.has(results.get(i).error(), Status.ACCESS_DENIED)) {
                parts.get(i).result = results.get(i);
            }
        }
    }

    private static List<Part> select(List<Part> parts, Predicate<Part> condition) {
        return parts.stream().filter(condition).toList();
    }

    private static List<Wire.SendEntry> entriesOf(List<Part> parts) {
        return parts.stream().map(part -> part.entry).toList();
    }

    /** Sends the entries of several calls. A topic with many subscribers gets them in several requests. */
    private List<SendResult> gathered(Destination to, List<Wire.SendEntry> entries, long deadline) {
        List<SendResult> results = new ArrayList<>(entries.size());
        while (results.size() < entries.size()) {
            int most = to.route == Route.QUEUE ? entries.size() : fanOut.most(to.name);
            int end = Math.min(results.size() + most, entries.size());
            results.addAll(attempt(to, entries.subList(results.size(), end), deadline));
            SendResult last = results.get(end - 1);
            if (Errors.isRetriable(last.error())) { // The rest must not overtake its retry.
                results.addAll(Collections.nCopies(entries.size() - end, last));
            }
        }
        return results;
    }

    /** Sends each entry once, in order, in as many requests as that takes. */
    private List<SendResult> attempt(Destination to, List<Wire.SendEntry> entries, long deadline) {
        List<SendResult> results = new ArrayList<>(entries.size());
        while (results.size() < entries.size()) {
            int start = results.size();
            int end = start + 1;
            long bytes = size(entries.get(start));
            while (end < entries.size() && Gatherer.fits(end + 1 - start, bytes + size(entries.get(end)))) {
                bytes += size(entries.get(end++));
            }
            isolate(to, entries.subList(start, end), deadline, results);
        }
        return results;
    }

    /** Appends the results of one request. Splits a request that an invalid entry has spoiled. */
    private void isolate(Destination to, List<Wire.SendEntry> entries, long deadline, List<SendResult> results) {
        try {
            List<SendResult> own =
                    to.route == Route.QUEUE ? store(to, entries, deadline) : publish(to, entries, deadline);
            Errors.checkCount(own.size(), entries.size());
            results.addAll(own);
        } catch (CancellationException e) { // the results of the batch's earlier requests must not be lost
            var error = Errors.of(Status.CLOSED, "the message was not sent", e);
            results.addAll(Collections.nCopies(entries.size(), SendResult.failed(error)));
        } catch (HoldfastException e) {
            int half = entries.size() / 2;
            if (half > 0 && Errors.blamesOneEntry(e)) {
                isolate(to, entries.subList(0, half), deadline, results);
                isolate(to, entries.subList(half, entries.size()), deadline, results);
            } else {
                results.addAll(Collections.nCopies(entries.size(), SendResult.failed(e)));
            }
        }
    }

    private List<SendResult> store(Destination to, List<Wire.SendEntry> entries, long deadline) {
        Wire.SendReply reply = session.call(n -> {
            var request = new Wire.SendRequest().queue(to.name).entries(entries);
            Reserve.askForRoom(request, to.reserve, to.overfill);
            return n == null ? request : request.session(n.session()).epoch(n.epoch()).sequence(n.sequence());
        }, deadline);
        return reply.results().stream().map(SendResult::of).toList();
    }

    private List<SendResult> publish(Destination to, List<Wire.SendEntry> entries, long deadline) {
        Wire.PublishReply reply = session.call(n -> {
            var request = new Wire.PublishRequest().topic(to.name).entries(entries);
            Reserve.askForRoom(request, to.reserve, to.overfill);
            if (to.route == Route.TOPIC_WHEN_DUE) {
                request.routeWhenDue(true);
            }
            return n == null ? request : request.session(n.session()).epoch(n.epoch()).sequence(n.sequence());
        }, deadline);
        List<SendResult> results = reply.results().stream().map(SendResult::of).toList();
        fanOut.learn(to.name, results);
        return results;
    }

    List<Wire.TxResult> transact(List<TxStep> steps) {
        List<Message> acked = steps.stream().filter(step -> step.acked != null).map(step -> step.acked).toList();
        acked.forEach(message -> message.ownSettles.incrementAndGet());
        try {
            return runSteps(steps);
        } finally {
            acked.forEach(message -> message.ownSettles.decrementAndGet());
        }
    }

    private List<Wire.TxResult> runSteps(List<TxStep> steps) {
        List<Wire.TxItem> items = steps.stream().map(step -> step.item.get()).toList();
        List<Consumer<Throwable>> observers = items.stream().filter(item -> item.send() != null)
                .map(item -> caller.hooks().onSend(item.queue(), List.of(item.send()))).toList();
        List<Wire.TxResult> results;
        try {
            results = commit(items);
            Errors.checkCount(results.size(), items.size());
        } catch (RuntimeException e) {
            observers.forEach(done -> done.accept(e));
            throw e;
        }
        for (int i = 0; i < steps.size(); i++) {
            if (steps.get(i).acked != null) {
                steps.get(i).acked.ending = new Settler.Result(results.get(i).state(), results.get(i).late());
            }
        }
        observers.forEach(done -> done.accept(null));
        return results;
    }

    private List<Wire.TxResult> commit(List<Wire.TxItem> items) {
        Wire.TxReply reply = whole(deadline -> session.call(n -> {
            var request = new Wire.TxRequest().items(items);
            return n == null ? request : request.session(n.session()).epoch(n.epoch()).sequence(n.sequence());
        }, deadline));
        return reply.results();
    }

    String prepare(String topic, Outgoing message) {
        Wire.SendEntry entry = message.entry();
        Consumer<Throwable> done = caller.hooks().onSend(topic, List.of(entry));
        Wire.TopicPrepareReply reply;
        try {
            reply = whole(deadline -> session.call(n -> {
                var request = new Wire.TopicPrepareRequest().topic(topic).send(entry);
                Allowance.withHandlersRoom(request);
                return n == null ? request : request.session(n.session()).epoch(n.epoch()).sequence(n.sequence());
            }, deadline));
        } catch (RuntimeException e) {
            done.accept(e);
            throw e;
        }
        done.accept(null);
        return reply.id();
    }

    /** Runs a request that succeeds or fails as a whole, and repeats it after temporary errors. */
    private <R> R whole(LongFunction<R> attempt) {
        long deadline = caller.deadline();
        Backoff backoff = new Backoff();
        while (true) {
            try {
                return attempt.apply(deadline);
            } catch (HoldfastException e) {
                if (!Errors.isRetriable(e) || !backoff.pause(e, deadline, caller.timeout())) {
                    throw e;
                }
            }
        }
    }

    void close() {
        ordered.awaitIdle(caller.deadline());
        callbacks.close(1000);
        session.close();
    }

    /** An upper bound of what an entry counts towards the size of a batch. */
    private static long size(Wire.SendEntry entry) {
        long size = entry.body().length;
        for (Map.Entry<String, Object> attribute : entry.attributes().entrySet()) {
            Object value = attribute.getValue();
            size += 16 + 3L * attribute.getKey().length();
            size += value instanceof String text ? 3L * text.length() : value instanceof byte[] data ? data.length : 0;
        }
        return size;
    }
}
