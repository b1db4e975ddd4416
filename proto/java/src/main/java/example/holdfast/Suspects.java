package example.holdfast;

import example.holdfast.wire.Wire;
import java.util.Set;

/**
 * A message whose last lease expired may have killed its worker. Such a suspect runs alone, so that another crash is
 * charged to nothing else. docs/clients/worker-rules.md states the rules. The monitor of the jobs guards this state.
 */
final class Suspects {
    /** A worker's suspects keep other messages waiting for this long, until it has seen none for ALLOWANCE_RESET. */
    private static final long ALLOWANCE = 10_000;
    private static final long ALLOWANCE_RESET = 60_000;
    /** The deliveries without a failure, including the present one, that make a repeated suspect persistent. */
    private static final int PERSISTENT_DELIVERIES = 3;

    /** The suspect that waits to run alone, or does. Meanwhile no other message is taken or started. */
    Job current;
    /** The next message may be a suspect too. */
    boolean oneAtATime;

    private final Holdfast client;
    private final HeldJobs jobs;
    private final Set<Job> held;
    private final int concurrency;
    private long spent;
    private long lastSeen;

    Suspects(Holdfast client, HeldJobs jobs, Set<Job> held, int concurrency) {
        this.client = client;
        this.jobs = jobs;
        this.held = held;
        this.concurrency = concurrency;
    }

    /** Whether suspects limit the worker's free places. */
    boolean limitPlaces() {
        return current != null || oneAtATime;
    }

    /** Looks at a job whose turn has come. Returns true if it will run alone, and is taken care of. */
    boolean take(Job job) {
        boolean needed = job.isSuspect() && needsIsolation(job);
        if (current != null || !needed && !oneAtATime || jobs.isStopping()) {
            return false;
        }
        oneAtATime = needed;
        jobs.notifyAll();
        if (needed) {
            current = job;
            long allowance = ALLOWANCE - spent;
            client.caller.threads().execute(() -> isolate(job, allowance));
        }
        return needed;
    }

    /** Whether a job that is not isolated may start. A suspect then counts among the excused ones. */
    boolean admit(Job job) {
        return !job.isSuspect() || !isPersistent(job) && client.suspectTurns.excuse(job);
    }

    /** The worker no longer holds the job. */
    void forget(Job job) {
        if (job.isSuspect()) {
            client.suspectTurns.leave(job);
        }
    }

    /** It was excused twice. Unless it is charged from now on, a job that kills its worker late would never fail. */
    private static boolean isPersistent(Job suspect) {
        return suspect.message.details().suspect() != Wire.Suspicion.FIRST
                && suspect.message.deliveries() - suspect.message.failures() >= PERSISTENT_DELIVERIES;
    }

    /** Whether a suspect can have the turn although the allowance is used up. */
    private boolean takesTurnAnyway(Job suspect) {
        return isPersistent(suspect) && client.suspectTurns.isFree();
    }

    private boolean needsIsolation(Job suspect) {
        if (Time.now() - lastSeen > ALLOWANCE_RESET) {
            spent = 0;
        }
        lastSeen = Time.now();
        return spent < ALLOWANCE || takesTurnAnyway(suspect);
    }

    /** Looks after a suspect for as long as it keeps other messages waiting. */
    private void isolate(Job job, long allowance) {
        long start = Time.now();
        boolean hasTurn = awaitTurn(job, start + allowance);
        if (hasTurn) {
            runAlone(job, start + allowance);
        }
        synchronized (jobs) {
            spent += Time.now() - start;
            oneAtATime = !held.contains(job) || job.lost;
            current = null;
            if (!hasTurn) {
                jobs.resume(job, false);
            }
            jobs.notifyAll();
        }
    }

    /** Returns whether the suspect has got the client's turn. It polls, because other workers do not announce theirs. */
    private boolean awaitTurn(Job job, long allowanceEnds) {
        synchronized (jobs) {
            while (!job.lost && !jobs.isStopping() && !Thread.currentThread().isInterrupted()) {
                boolean usedUp = Time.now() >= allowanceEnds;
                if (usedUp && !takesTurnAnyway(job)) {
                    return false;
                }
                boolean isQuiet = jobs.credit.isUsedUp() && held.size() == 1;
                if ((isQuiet || usedUp && held.size() <= concurrency) && client.suspectTurns.charge(job)) {
                    return true;
                }
                Time.waitOn(jobs, Time.now() + Time.TICK);
            }
            return false;
        }
    }

    /** Returns when the suspect is settled, or other messages may run beside it. */
    private void runAlone(Job job, long allowanceEnds) {
        jobs.leases.isolate(job, Wire.Isolation.BEGIN);
        jobs.resume(job, true);
        // A crash that another message caused would make such a suspect a dead letter.
        long aloneUntil = isPersistent(job) && job.message.isLastTry() ? Time.FOREVER : allowanceEnds;
        if (jobs.waitUntil(() -> !held.contains(job) || jobs.leases.hasEnded(), aloneUntil) || isPersistent(job)) {
            return;
        }
        job.extraLease = Math.min(Math.max(job.lease, ALLOWANCE), Wire.LIMIT_LEASE_MAX_MS - job.lease);
        jobs.leases.isolate(job, Wire.Isolation.END);
        synchronized (jobs) {
            if (held.contains(job) && !jobs.leases.hasEnded()) {
                client.suspectTurns.excuse(job);
            }
        }
    }
}
