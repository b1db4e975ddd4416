package example.holdfast;

import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.lang.System.Logger.Level;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Settles messages. Those that are ready together share a request. */
final class Settler {
    /** The cluster's response for one receipt. {@code deadline} is the local time at which an extended lease ends. */
    record Result(Wire.MessageState state, boolean late, boolean capped, long deadline, HoldfastException error) {
        Result(Wire.MessageState state, boolean late) {
            this(state, late, false, 0, null);
        }

        Result(HoldfastException error) {
            this(null, false, false, 0, error);
        }
    }

    record Key(String queue, Wire.SettleKind kind, boolean untouched, boolean backoff, Wire.Isolation isolation) {}

    /** While this many requests of one kind are unanswered, further settles collect for the next one. */
    static final int USUAL_REQUESTS = 4;

    private final Caller caller;
    private final Gatherer<Key, Wire.SettleEntry, Result> gatherer;
    /** The queues whose dropped results have been reported. */
    private final Set<String> withoutHistory = ConcurrentHashMap.newKeySet();

    Settler(Caller caller) {
        this.caller = caller;
        gatherer = new Gatherer<>(caller, USUAL_REQUESTS, this::request);
    }

    Result settle(Message message, Outcome outcome) {
        Wire.SettleEntry entry = entry(message, outcome);
        return gatherer.call(key(message, outcome), entry, bytes(entry));
    }

    /** Extends the leases of one queue in one request. {@code isolation} may be null. */
    List<Result> extend(String queue, Wire.Isolation isolation, List<Wire.SettleEntry> entries) {
        return request(new Key(queue, Wire.SettleKind.EXTEND, false, false, isolation), entries, caller.deadline());
    }

    static Key key(Message message, Outcome outcome) {
        return new Key(message.queue(), outcome.kind(), outcome.untouched(), outcome.backoff(), null);
    }

    static Wire.SettleEntry entry(Message message, Outcome outcome) {
        var entry = new Wire.SettleEntry().checkpoint(outcome.checkpoint());
        if (outcome.pausesGroup()) {
            entry.pauseGroup(true);
        }
        return entry.receipt(message.details().receipt()).delay(outcome.delay())
                .reason(outcome.reason())
                .result(outcome.kind() == Wire.SettleKind.ACK ? message.result : null)
                .progress(outcome.kind() == Wire.SettleKind.EXTEND ? message.unsentProgress.get() : null);
    }

    static long bytes(Wire.SettleEntry entry) {
        return entry.reason().length() + entry.result().length + entry.checkpoint().length;
    }

    /**
     * Whether an untouched release has left its message leased. The cluster does not take back a delivery that it has
     * repeated after a lost connection.
     */
    static boolean needsPlainRelease(boolean untouched, HoldfastException error) {
        return untouched && Errors.has(error, Status.STALE_RECEIPT)
                && error.detail().messageState() == Wire.MessageState.LEASED;
    }

    private List<Result> request(Key key, List<Wire.SettleEntry> entries, long deadline) {
        return request(key, entries, deadline, Credit.Offer.none());
    }

    /** Sends one request, and records in the offer what became of its credit. */
    List<Result> request(Key key, List<Wire.SettleEntry> entries, long deadline, Credit.Offer offer) {
        var request = new Wire.SettleRequest().queue(key.queue).kind(key.kind).entries(entries);
        if (key.isolation != null) {
            request.isolation(key.isolation);
        }
        if (key.backoff) {
            request.backoff(true);
        }
        if (offer.amount > 0) {
            request.stream(offer.stream).credit(offer.amount);
        }
        var call = new Call<>(caller, key.untouched ? request.untouched(true) : request, deadline);
        try {
            Wire.SettleReply reply = call.run();
            offer.granted = (int) reply.credit();
            List<Wire.SettleResult> results = reply.results();
            Errors.checkCount(results.size(), entries.size());
            if (results.stream().anyMatch(Wire.SettleResult::resultDropped) && withoutHistory.add(key.queue)) {
                Holdfast.LOG.log(Level.WARNING, "the results of jobs in " + key.queue
                        + " are not stored, because the queue keeps no history: set its keep_finished");
            }
            return results.stream().map(result -> interpret(result, key, call)).toList();
        } catch (HoldfastException e) {
            offer.uncertain = call.doubt;
            if (entries.size() > 1 && Errors.blamesOneEntry(e)) {
                return entries.stream().map(entry -> request(key, List.of(entry), deadline).get(0)).toList();
            }
            return Collections.nCopies(entries.size(), new Result(e));
        }
    }

    private static Result interpret(Wire.SettleResult result, Key key, Call<?> call) {
        Wire.SettleKind kind = key.kind;
        HoldfastException error = Errors.ofEntry(result.status(), result);
        // An ack or an extension can be repeated. Any other retry finds its own receipt used up.
        if (call.doubt && kind != Wire.SettleKind.ACK && kind != Wire.SettleKind.EXTEND) {
            if (result.givenBack() && (kind != Wire.SettleKind.REJECT || result.state() == Wire.MessageState.PARKED)) {
                error = null;
            } else if (Errors.has(error, Status.STALE_RECEIPT, Status.MESSAGE_NOT_FOUND)
                    && !needsPlainRelease(key.untouched, error)) {
                error = Errors.unknownOutcome(error);
            }
        }
        long deadline = result.nextVisibleAt() == null ? 0 : result.nextVisibleAt().toEpochMilli() + call.clockOffset;
        return new Result(result.state(), result.late(), result.capped(), deadline, error);
    }
}
