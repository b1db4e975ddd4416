package example.holdfast;

import example.holdfast.wire.Wire;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * A message whose last lease expired may have killed its worker. Such a suspect runs alone, so that another crash is
 * charged to nothing else. docs/clients/README.md states the rules. The monitor of the jobs guards this state.
 */
final class Suspects {
    /** A worker spends this long on isolating first suspects, until it has seen no suspect for ALLOWANCE_RESET. */
    private static final long ALLOWANCE = 10_000;
    private static final long ALLOWANCE_RESET = 60_000;
    /** A suspect waits this long for the handlers of ordinary messages. */
    private static final long ORDINARY_HANDLER_WAIT = 10_000;

    /** The suspect that waits to run alone, or does. Meanwhile no other message is taken or started. */
    Job current;
    /** The next message may be a suspect too. */
    boolean oneAtATime;

    private final Holdfast client;
    private final Jobs jobs;
    private final Set<Job> held;
    private final int concurrency;
    private long spent;
    private long lastSeen;

    Suspects(Holdfast client, Jobs jobs, Set<Job> held, int concurrency) {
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
            long allowance = isFirst(job) ? ALLOWANCE - spent : Time.FOREVER;
            client.caller.threads().execute(() -> isolate(job, allowance));
        }
        return needed;
    }

    private static boolean isFirst(Job suspect) {
        return suspect.message.details().suspect() == Wire.Suspicion.FIRST;
    }

    private boolean needsIsolation(Job suspect) {
        if (Time.now() - lastSeen > ALLOWANCE_RESET) {
            spent = 0;
        }
        lastSeen = Time.now();
        return !isFirst(suspect) || spent < ALLOWANCE;
    }

    /** Looks after a suspect until it is settled, or becomes an ordinary message. */
    private void isolate(Job job, long allowance) {
        long start = Time.now();
        boolean alone = awaitTurn(job, start + allowance);
        if (alone) {
            try {
                runAlone(job, start + allowance);
            } finally {
                client.isolationToken.release();
            }
        }
        synchronized (jobs) {
            spent += isFirst(job) ? Time.now() - start : 0;
            oneAtATime = !held.contains(job) || job.lost;
            current = null;
            if (!alone) {
                jobs.resume(job);
            }
            jobs.notifyAll();
        }
    }

    /** Returns whether the suspect may run alone now. The worker then has the client's token. */
    private boolean awaitTurn(Job job, long allowanceEnds) {
        long patienceEnds = Math.min(Time.now() + ORDINARY_HANDLER_WAIT, allowanceEnds);
        jobs.waitUntil(() -> isOver(job) || isQuiet(true), patienceEnds);
        jobs.waitUntil(() -> isOver(job) || isQuiet(false), allowanceEnds);
        Semaphore token = client.isolationToken;
        try {
            while (!isOver(job) && Time.now() < allowanceEnds) {
                if (token.tryAcquire(Time.TICK, TimeUnit.MILLISECONDS)) {
                    return true;
                }
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        return false;
    }

    private boolean isOver(Job job) {
        synchronized (jobs) {
            return job.lost || jobs.isStopping();
        }
    }

    /**
     * Whether the worker holds nothing but its suspect, and no more can arrive. Once it is no longer patient, handlers
     * of ordinary messages may remain if they leave a slot free.
     */
    private boolean isQuiet(boolean patient) {
        return jobs.credit.isUsedUp() && held.size() <= concurrency
                && held.stream().allMatch(job -> job == current || !patient && job.thread != null && !job.isSuspect());
    }

    /** Returns when the suspect is settled or no longer isolated. */
    private void runAlone(Job job, long allowanceEnds) {
        jobs.leases.isolate(job, Wire.Isolation.BEGIN);
        jobs.resume(job);
        if (!jobs.waitUntil(() -> !held.contains(job) || jobs.leases.hasEnded(), allowanceEnds)) {
            jobs.leases.isolate(job, Wire.Isolation.END);
        }
    }
}
