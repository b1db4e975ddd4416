package example.holdfast;

import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/** Handles and settles the messages that a worker holds. Its monitor guards all state of the worker. */
final class HeldJobs {
    /** A worker asks for runs of this length, unless it prefetches more. */
    static final int USUAL_RUN = 16;
    /** A worker waits this long for a handler that it has cancelled. */
    private static final long CANCELLED_HANDLER_WAIT = 5000;
    /** A job returns after this time if its handler has found no room for a send. */
    private static final long EXCUSED_DELAY = 1000;
    private static final Settler.Result LOST = new Settler.Result(Errors.of(Status.TIMEOUT, "the lease is lost"));

    private record Ending(Job job, Outcome outcome, Wire.SettleEntry entry) {
        /**
         * A follower takes the place of its job, and an untouched release may need a second request. A full disk can
         * reject a failure for a long time.
         */
        boolean freesPlace() {
            return job.next == null && !outcome.untouched()
                    && (outcome.kind() == Wire.SettleKind.ACK || outcome.kind() == Wire.SettleKind.RELEASE);
        }
    }

    final Leases leases;
    final Credit credit = new Credit();

    private final Holdfast client;
    private final WorkerBuilder.Options options;
    private final Threads handlers = Threads.growing("holdfast-handler", HandlerThread::new);
    private final Set<Job> held = new HashSet<>();
    private final Deque<Job> waiting = new ArrayDeque<>();
    private final Gatherer<Settler.Key, Ending, Settler.Result> endings;
    private final Overdue overdue = new Overdue();
    private final Suspects suspects;
    /** They pause their groups, and the cluster has not confirmed that yet. */
    private final Set<Job> pausing = new HashSet<>();
    private final BooleanSupplier isStopping = this::isStopping;
    private int countedPlaces; // its part of the places of the shared slots
    private long starvedSince = Time.FOREVER; // since when jobs have waited for a shared slot, and none has got one
    private int followers; // jobs that wait behind another of their run
    private boolean prefetch; // the leader has said that the queue has no rate limit
    private HandlersAbandonedException failure;
    private int running;
    private boolean starting;
    private long graceEnds;
    private long stoppedAt;
    private volatile boolean stopping;

    HeldJobs(Holdfast client, WorkerBuilder.Options options) {
        this.client = client;
        this.options = options;
        // A slot is idle until its response, so each may have a request of its own, unless prefetching keeps it busy.
        int idleSlots = options.ahead() >= options.concurrency() ? 0 : options.concurrency();
        endings = new Gatherer<>(client.caller, Math.max(Settler.USUAL_REQUESTS, idleSlots), this::send);
        leases = new Leases(client, options, this, held);
        suspects = new Suspects(client, this, held, options.concurrency());
    }

    boolean isStopping() {
        return stopping;
    }

    /** Whether a stopping worker still waits for a leader: for one timeout, or for as long as it waits for jobs. */
    synchronized boolean awaitsLeader() {
        return Time.now() < stoppedAt + client.caller.timeout() || !held.isEmpty() && Time.now() < graceEnds;
    }

    /**
     * Followers take no place, so that free slots are filled from other groups. The second bound limits how many
     * it holds in all.
     */
    synchronized int freePlaces() {
        int capacity = options.concurrency() + (prefetch ? options.ahead() : 0);
        int free = Math.min(capacity + followers, (USUAL_RUN + 1) * capacity) - held.size();
        if (options.slots() != null) {
            free = Math.min(free, options.slots().room(countPlaces(), capacity));
        }
        return suspects.current != null ? 0 : suspects.oneAtATime ? Math.min(free, 1) : free;
    }

    private int countPlaces() {
        int places = held.size() - followers;
        options.slots().addPlaces(places - countedPlaces);
        countedPlaces = places;
        return places;
    }

    /** The free places for which the subscription has no credit yet. */
    synchronized int missingCredit() {
        if (suspects.limitPlaces() && credit.hasOpenOffers()) {
            return 0;
        }
        return Math.max(freePlaces() - credit.unused, 0);
    }

    /**
     * False if the subscription must end: the worker stops, its credit is unknown, or a message could arrive beside a
     * suspect.
     */
    synchronized boolean mayReceive() {
        return !stopping && !credit.isUncertain() && (suspects.current == null || credit.isUsedUp());
    }

    synchronized void setPrefetch(boolean allowed) {
        if (prefetch != allowed) {
            prefetch = allowed;
            notifyAll();
        }
    }

    synchronized boolean isHandler(Thread thread) {
        return held.stream().anyMatch(job -> job.thread == thread);
    }

    /** Takes a delivery, on the reading thread of its connection. */
    synchronized void accept(List<Wire.Message> records, long stamp, Connection connection) {
        for (int i = 0; i < records.size();) {
            Job first = hold(records.get(i++), stamp, connection);
            for (Job last = first; i < records.size() && records.get(i).follows(); last = last.next) {
                last.next = hold(records.get(i++), stamp, connection);
                followers++;
            }
            if (first.next != null) {
                notifyAll();
            }
            enqueue(first);
        }
        if (options.slots() != null) {
            countPlaces();
            leases.checkBy(Time.now() + Time.TICK);
        }
        dispatch();
    }

    private Job hold(Wire.Message record, long stamp, Connection connection) {
        Job job = new Job(new Message(client, options.queue(), record));
        long tries = options.tries(job.message);
        if (tries != 0 && record.failures() + 1 >= tries) {
            record.lastTry(true);
        }
        job.message.isStopping = isStopping;
        job.arrivedAt = Time.now();
        held.add(job);
        leases.begin(job, stamp, connection.localTime(stamp));
        return job;
    }

    /** Takes a job whose turn has come. */
    private void enqueue(Job job) {
        if (!suspects.take(job)) {
            admitOrDefer(job);
            return;
        }
        log(Level.WARNING, "a message runs alone, because its last lease expired; other jobs wait", job);
        // The runs behind waiting jobs go back with their first message.
        for (Job first : List.copyOf(held)) {
            if (first.next != null && (first.thread != null || first == job)) {
                settle(detachNext(first), Outcome.NOT_STARTED);
            }
        }
    }

    /** Takes a job that is not isolated. */
    private void admitOrDefer(Job job) {
        if (mustRelease(job) || suspects.admit(job)) {
            waiting.add(job);
        } else {
            settle(job, Outcome.DEFERRED);
        }
    }

    /** Goes on with a suspect after it has waited, or drops it if its lease is lost. */
    synchronized void resume(Job job, boolean hasTurn) {
        if (job.lost) {
            settled(job, LOST);
        } else if (hasTurn) {
            waiting.add(job);
        } else {
            admitOrDefer(job);
        }
        dispatch();
    }

    synchronized void stopAccepting() {
        if (!stopping) {
            stopping = true;
            stoppedAt = Time.now();
            graceEnds = stoppedAt + options.grace();
            dispatch();
            notifyAll();
        }
    }

    /**
     * Waits for the handlers and their settlements, within the limits of a graceful stop. Returns why the worker has
     * stopped itself, or null.
     */
    synchronized HandlersAbandonedException finish() {
        stopAccepting();
        for (Job job : held.stream().filter(Job::isExiting).toList()) {
            takeSlot(job, CancelCause.STOPPING, failure(job, "the handler called System.exit"));
        }
        BooleanSupplier done = () -> held.isEmpty() && overdue.allAbandoned();
        waitUntil(done, graceEnds);
        held.forEach(job -> job.cancel(CancelCause.STOPPING));
        waitUntil(done, Time.now() + CANCELLED_HANDLER_WAIT);
        for (Job job : held.stream().filter(job -> job.thread != null).toList()) {
            log(Level.WARNING, "the handler is still running; its job returns when its lease ends", job);
            job.thread = null;
            overdue.add(job, Time.now());
            settle(job, Outcome.postponement(job.deadline - Time.now()));
        }
        leases.end();
        notifyAll();
        waitUntil(() -> held.stream().noneMatch(job -> job.settling), client.caller.deadline());
        held.forEach(suspects::forget);
        handlers.close(0);
        return failure;
    }

    /** Returns the condition, which is tested whenever a job ends or the monitor is notified. */
    synchronized boolean waitUntil(BooleanSupplier condition, long deadline) {
        while (!condition.getAsBoolean()) {
            if (!Time.waitOn(this, deadline)) {
                return false;
            }
        }
        return true;
    }

    /** Cancels a handler whose job another worker may have by now. The renewals go on. */
    synchronized void doubtLease(Job job) {
        if (job.thread != null && !job.isCancelled()) {
            job.cancel(CancelCause.LEASE_LOST);
            log(Level.WARNING, "the lease of a running handler may have ended", job);
        }
    }

    /** Cancels a job whose lease has ended. */
    synchronized void lose(Job job, CancelCause cause) {
        job.lost = true;
        job.cancel(cause);
        if (job.thread != null && cause != CancelCause.CANCELLED) {
            log(Level.WARNING, "the lease of a running handler is lost", job);
        }
        notifyAll();
    }

    /** Cancels the jobs that a subscription has reported. Other workers may hold some of them. */
    synchronized void revoke(List<Wire.CancelledJob> cancelled) {
        Set<String> ids = cancelled.stream().map(Wire.CancelledJob::id).collect(Collectors.toSet());
        held.stream().filter(job -> ids.contains(job.message.id())).forEach(job -> lose(job, CancelCause.CANCELLED));
    }

    /** Gives up on the handlers whose time is up, and returns when to look again. */
    synchronized long checkTimeLimits(long now) {
        for (Job job : held.stream().filter(job -> job.thread != null && job.giveUpAt <= now).toList()) {
            overdue.add(job, now + CANCELLED_HANDLER_WAIT);
            takeSlot(job, CancelCause.GAVE_UP, outcomeAtTimeLimit(job));
        }
        long next = overdue.check(now);
        if (options.slots() != null && !held.isEmpty()) { // Nothing announces what the other workers do.
            releaseStarved(now);
            notifyAll();
            next = Math.min(next, now + 2 * Time.TICK);
        }
        if (stopping) {
            notifyAll();
        } else if (overdue.abandoned() >= options.concurrency()) {
            failure = new HandlersAbandonedException(options.queue(), overdue.abandoned());
            stopAccepting();
        }
        return held.stream().filter(job -> job.thread != null).mapToLong(job -> job.giveUpAt).reduce(next, Math::min);
    }

    /** The handlers of other queues may have the slots for hours. */
    private void releaseStarved(long now) {
        if (!waiting.isEmpty()) {
            starvedSince = Math.min(starvedSince, now);
        }
        long since = now - SharedSlots.patience(now - starvedSince);
        releaseWaiting(job -> Math.max(job.arrivedAt, starvedSince) <= since);
    }

    private void releaseWaiting(Predicate<Job> isChosen) {
        List<Job> chosen = waiting.stream().filter(isChosen).toList();
        waiting.removeIf(isChosen);
        chosen.forEach(job -> settle(job, Outcome.NOT_STARTED));
    }

    private static boolean shareGroup(Job one, Job other) {
        return one.message.group().equals(other.message.group());
    }

    private Outcome outcomeAtTimeLimit(Job job) {
        String reason = options.overdueReason(job.message);
        if (!job.allowance.isWaiting() && client.caller.finder().hasLeader()) {
            return failure(job, reason);
        }
        log(Level.WARNING, "the job will run again: " + reason + " while it waited for the cluster", job);
        return Outcome.postponement(EXCUSED_DELAY);
    }

    private Outcome failure(Job job, String reason) {
        log(Level.ERROR, reason, job);
        return Outcome.fail(reason, null);
    }

    /** Settles the message of a running handler, and frees its slot. */
    private void takeSlot(Job job, CancelCause cause, Outcome outcome) {
        job.cancel(cause);
        job.thread = null;
        if (job.lost) {
            settled(job, LOST);
        } else {
            settle(job, outcome);
        }
        if (options.slots() != null) {
            options.slots().free();
        }
        running--;
        dispatch();
        notifyAll();
    }

    /** The logger is the program's code, and must not run under the monitor. */
    private void log(Level level, String text, Job job) {
        client.caller.threads().execute(() -> Holdfast.LOG.log(level, text + ": " + job.message));
    }

    /**
     * Threads start one at a time, and each starts the next if jobs are left. Short jobs therefore share a few
     * threads, while jobs that block get one each.
     */
    private void dispatch() {
        while (!waiting.isEmpty() && mustRelease(waiting.peek())) {
            settle(waiting.poll(), Outcome.NOT_STARTED);
        }
        if (!waiting.isEmpty() && !starting && running < options.concurrency()) {
            starting = true;
            running++;
            (options.executor() != null ? options.executor() : handlers).execute(this::serve);
        }
    }

    private boolean mustRelease(Job job) {
        return stopping || suspects.current != null && suspects.current != job;
    }

    private void serve() {
        SharedSlots slots = options.slots();
        Job job = nextWaiting(true, slots == null || slots.await(isStopping));
        while (job != null && handle(job)) {
            job = nextWaiting(false, slots == null || slots.keep());
        }
    }

    private synchronized Job nextWaiting(boolean threadIsNew, boolean hasSlot) {
        starting &= !threadIsNew;
        Job job = hasSlot ? waiting.poll() : null;
        if (job == null) {
            if (hasSlot && options.slots() != null) {
                options.slots().free();
            }
            running--;
        }
        dispatch();
        return job;
    }

    /** Returns false if this thread has lost its slot meanwhile. */
    private boolean handle(Job job) {
        if (!start(job)) {
            settle(job, Outcome.NOT_STARTED);
            return true;
        }
        Outcome outcome = Outcome.ACK;
        Allowance.CURRENT.set(job.allowance);
        try {
            client.caller.hooks().onHandle(job.message, options.handler());
        } catch (Throwable e) {
            outcome = job.isCancelled() ? null : judge(job, e);
        }
        synchronized (this) {
            // A cancellation must not reach the thread's next task.
            boolean interruptWasConsumed = !Thread.interrupted() && job.isCancelled();
            boolean wasStopped = HandlerThread.takeNotice() || job.message.cancelWasSeen || interruptWasConsumed;
            if (job.thread == null) {
                overdue.returned(job);
                notifyAll();
                return false;
            }
            job.thread = null;
            conclude(job, outcome, wasStopped);
            return true;
        }
    }

    /** Settles the message of a handler that has ended. */
    private void conclude(Job job, Outcome outcome, boolean wasStopped) {
        // Only the cluster knows whether a lease is lost, so the success of a handler that went on is offered.
        boolean finishedAnyway = !wasStopped && outcome == Outcome.ACK
                && job.message.cancelCause == CancelCause.LEASE_LOST;
        if (job.isCancelled() && !finishedAnyway) {
            // The handler may have returned early, so its return is no proof that the work is done.
            settle(job, Outcome.release(null));
            return;
        }
        if (outcome.pausesGroup() && !job.message.group().isEmpty()) {
            pausing.add(job);
        }
        if (outcome.kind() != Wire.SettleKind.ACK && job.message.unsentProgress.get() != null) {
            job.settling = true; // The message stays in the queue, so its status shows how far it got.
            client.caller.threads().execute(() -> {
                leases.reportProgress(job);
                settle(job, outcome);
            });
        } else {
            settle(job, outcome);
        }
    }

    private static Outcome judge(Job job, Throwable thrown) {
        Outcome outcome = Outcome.fail(thrown.getClass().getName() + " (its text cannot be produced)", null);
        try {
            Verdict verdict = Verdict.find(thrown);
            if (verdict != null) {
                return verdict.outcome;
            }
            if (Errors.chain(thrown).anyMatch(error -> Errors.lacksRoom(error) || Errors.isOutage(error))) {
                Holdfast.LOG.log(Level.WARNING, job.message + " waits for the cluster, and will run again: " + thrown);
                return Outcome.postponement(EXCUSED_DELAY);
            }
            outcome = Outcome.fail(thrown);
            Holdfast.LOG.log(Level.WARNING, "the handler failed on " + job.message, thrown);
        } catch (Throwable e) { // from a method of the exception
            Holdfast.LOG.log(Level.WARNING, "the handler failed on " + job.message + ": " + outcome.reason());
        }
        return outcome;
    }

    /** Returns false if the job must be released, or too little of its lease is left to run the handler. */
    private synchronized boolean start(Job job) {
        if (mustRelease(job) || job.lost || job.deadline - Time.now() < job.minLife) {
            return false;
        }
        if (!pausing.isEmpty() && pausing.stream().anyMatch(other -> shareGroup(job, other))) {
            return false;
        }
        starvedSince = Time.FOREVER;
        job.thread = Thread.currentThread();
        job.allowance = new Allowance(options.queue());
        job.giveUpAt = Time.now() + options.timeLimit(job.message);
        leases.checkBy(job.giveUpAt);
        return true;
    }

    /** Tries until the cluster responds. After the grace period of a stop, it tries for one timeout only. */
    private synchronized void settle(Job job, Outcome outcome) {
        job.settling = true;
        if (job.message.ending != null) {
            settled(job, job.message.ending);
            notifyAll();
            return;
        }
        Wire.SettleEntry entry = Settler.entry(job.message, outcome);
        if (outcome.kind() == Wire.SettleKind.FAIL && options.tries(job.message) != 0) {
            entry.maxFailures(options.tries(job.message));
        }
        endings.submit(Settler.key(job.message, outcome), new Ending(job, outcome, entry), Settler.bytes(entry));
    }

    /** Settles jobs in one request, which also carries the credit for their places. */
    private List<Settler.Result> send(Settler.Key key, List<Ending> batch, long deadline) {
        Credit.Offer offer = openOffer(batch);
        List<Settler.Result> results;
        try {
            results = client.settler.request(key, batch.stream().map(Ending::entry).toList(), deadline, offer);
        } catch (RuntimeException | Error crash) { // such as OutOfMemoryError, which must not cost the places
            offer.uncertain = true;
            results = Collections.nCopies(batch.size(), new Settler.Result(Errors.unknownOutcome(crash)));
        }
        synchronized (this) {
            credit.close(offer);
            for (int i = 0; i < batch.size(); i++) {
                answered(batch.get(i).job(), batch.get(i).outcome(), results.get(i));
            }
            notifyAll();
        }
        return results;
    }

    private synchronized Credit.Offer openOffer(List<Ending> batch) {
        if (stopping || suspects.limitPlaces()) {
            return Credit.Offer.none();
        }
        return credit.open((int) batch.stream().filter(Ending::freesPlace).count(), freePlaces());
    }

    private void answered(Job job, Outcome outcome, Settler.Result result) {
        HoldfastException error = result.error();
        if (Settler.needsPlainRelease(outcome.untouched(), error)) {
            settle(job, new Outcome(outcome.kind(), outcome.delay(), null, false, outcome.backoff()));
            return;
        }
        if (error != null && !job.isCancelled() && !Errors.jobWasCancelled(error)) {
            client.caller.threads().execute(
                    () -> Holdfast.LOG.log(Level.WARNING, "cannot settle " + job.message + ": " + error.getMessage()));
        }
        // A lease outlasts an outage of any length. On a full disk it does end, which counts the failure.
        boolean hopeless =
                stopping && Time.now() >= graceEnds || Errors.has(error, Status.DISK_LOW) && Time.now() >= job.deadline;
        if (!hopeless && (Errors.isRetriable(error) || Errors.isLost(error))) {
            client.caller.threads().execute(() -> {
                Time.sleep(5 * Time.TICK);
                settle(job, outcome);
            });
        } else {
            settled(job, result);
        }
    }

    /** Frees the job's place. Its run goes on only if the cluster has confirmed that the message is gone. */
    private synchronized void settled(Job job, Settler.Result result) {
        held.remove(job);
        suspects.forget(job);
        if (pausing.remove(job)) { // Nothing more of its group arrives.
            releaseWaiting(other -> shareGroup(job, other));
        }
        if (job.next == null) {
            return;
        }
        Job next = detachNext(job);
        Wire.MessageState state = result.error() == null ? result.state() : null;
        if (state == Wire.MessageState.DELETED && !result.late()) {
            enqueue(next);
            dispatch();
            return;
        }
        boolean wentBack = state == Wire.MessageState.READY || state == Wire.MessageState.SCHEDULED
                || Errors.has(result.error(), Status.STALE_RECEIPT);
        if (!wentBack) {
            settle(next, Outcome.NOT_STARTED); // It keeps its followers, because it may have been cancelled too.
            return;
        }
        // The rest of a run goes back with its first message.
        held.remove(next);
        while (next.next != null) {
            next = detachNext(next);
            held.remove(next);
        }
    }

    /** Returns the job behind this one, which is then no longer a follower. */
    private Job detachNext(Job job) {
        Job next = job.next;
        job.next = null;
        followers--;
        return next;
    }
}
