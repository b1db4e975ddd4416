package example.holdfast;

import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/** Extends a worker's leases by their receipts. HEARTBEAT would also keep messages that never arrived. */
final class Leases {
    /** The time between the renewals that are sent early to report progress. */
    private static final long PROGRESS_INTERVAL = 1000;

    private final Holdfast client;
    private final WorkerBuilder.Options options;
    private final HeldJobs worker; // its monitor guards the jobs and nextCheck
    private final Set<Job> jobs;
    private final Semaphore wake = new Semaphore(0);
    private long nextCheck;
    private volatile boolean ended;

    Leases(Holdfast client, WorkerBuilder.Options options, HeldJobs worker, Set<Job> jobs) {
        this.client = client;
        this.options = options;
        this.worker = worker;
        this.jobs = jobs;
    }

    /** Starts to look after a delivery, whose stamp is given in cluster time and in local time. */
    void begin(Job job, long stamp, long localStamp) {
        job.message.renewer = wake;
        Wire.Message record = job.message.details();
        long end = record.nextVisibleAt().toEpochMilli();
        // A repeated delivery has less than its whole lease left.
        long granted = end - (record.leasedSince() == null ? stamp : record.leasedSince().toEpochMilli());
        job.lease = options.lease() != 0 ? options.lease() : Math.max(granted, 1000);
        job.interval = options.interval() != 0 ? options.interval() : job.lease / 3;
        job.minLife = options.interval() != 0 ? options.minLife() : job.lease / 6;
        if (granted < job.lease) { // max_lease_total may leave less than minLife, and no message would ever start
            job.minLife = Math.min(job.minLife, granted / 2);
        }
        job.setDeadline(localStamp + end - stamp);
        checkBy(job.renewAt);
    }

    /** Makes the renewing thread wake no later than this. The caller holds the monitor. */
    void checkBy(long time) {
        if (time < nextCheck) {
            nextCheck = time;
            wake.release();
        }
    }

    void end() {
        ended = true;
        wake.release();
    }

    boolean hasEnded() {
        return ended;
    }

    /** Tells the cluster whether a suspect runs alone, and waits for the response. */
    void isolate(Job job, Wire.Isolation isolation) {
        extend(List.of(job), isolation);
    }

    /** Sends the last progress of a handler that has ended, and waits for the response. */
    void reportProgress(Job job) {
        extend(List.of(job), null);
    }

    /** Has all leases renewed now, which shows the cancels that nobody has reported. The caller holds the monitor. */
    void verifyAll() {
        jobs.forEach(job -> job.unverified = true);
        wake.release();
    }

    /** Runs until {@link #end}. */
    void renew() {
        try {
            while (!ended) {
                List<Job> due = new ArrayList<>();
                long next = check(due);
                for (int i = 0; i < due.size(); i += Wire.LIMIT_BATCH) {
                    List<Job> batch = due.subList(i, Math.min(i + Wire.LIMIT_BATCH, due.size()));
                    client.caller.threads().execute(() -> extend(batch, null));
                }
                wake.tryAcquire(next - Time.now(), TimeUnit.MILLISECONDS);
                wake.drainPermits();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Cancels the jobs whose time is up, collects those to extend, and returns when to look again. */
    private long check(List<Job> due) {
        synchronized (worker) {
            long now = Time.now();
            nextCheck = worker.checkTimeLimits(now);
            for (Job job : jobs) {
                if (!job.needsLease()) {
                    continue;
                }
                // A new leader keeps expired leases for a while, so one that could not be extended is not lost sooner.
                long end = job.deadline + (job.capped ? 0 : Wire.LIMIT_GRACE_MS);
                if (end > now) {
                    nextCheck = Math.min(nextCheck, end);
                } else if (job.capped) {
                    worker.lose(job, CancelCause.LEASE_LOST);
                    continue;
                } else {
                    worker.doubtLease(job);
                }
                if (job.renewing) {
                    continue;
                }
                long earlyAt = job.unverified ? now
                        : job.message.unsentProgress.get() != null ? job.nextProgressAt : Time.FOREVER;
                long renewAt = job.capped ? Time.FOREVER : job.renewAt;
                // What is nearly due comes along.
                if (earlyAt <= now || renewAt - now <= Math.min(job.interval / 4, Time.TICK)) {
                    job.renewing = true;
                    job.unverified = false;
                    due.add(job);
                } else {
                    nextCheck = Math.min(nextCheck, Math.min(earlyAt, renewAt));
                }
            }
            return nextCheck;
        }
    }

    private void extend(List<Job> batch, Wire.Isolation isolation) {
        long sentAt = Time.now();
        List<Wire.SettleEntry> entries = batch.stream()
                .map(job -> new Wire.SettleEntry().receipt(job.message.details().receipt())
                        .delay(Duration.ofMillis(job.lease + job.extraLease))
                        .progress(job.message.unsentProgress.getAndSet(null)))
                .toList();
        List<Settler.Result> results = client.settler.extend(options.queue(), isolation, entries);
        HoldfastException trouble = null;
        synchronized (worker) {
            for (int i = 0; i < batch.size(); i++) {
                Job job = batch.get(i);
                Settler.Result result = results.get(i);
                job.renewing = false;
                // The handler's own request may have ended the lease, and its response may still be on its way.
                boolean settlesItself = job.message.ownSettles.get() > 0;
                if (!job.needsLease()) {
                    continue;
                }
                String progress = entries.get(i).progress();
                if (!progress.isEmpty()) {
                    job.nextProgressAt = sentAt + PROGRESS_INTERVAL;
                }
                if (result.error() == null) {
                    long extraLease = result.capped() ? 0 : entries.get(i).delay().toMillis() - job.lease;
                    job.setDeadline(result.deadline() - extraLease);
                    job.capped = result.capped();
                } else if (Errors.has(result.error(), Status.LEASE_CAP_REACHED)) {
                    job.capped = true;
                } else if (Errors.jobWasCancelled(result.error())) {
                    worker.lose(job, CancelCause.CANCELLED);
                } else if (!settlesItself && Errors.has(result.error(), Status.STALE_RECEIPT, Status.MESSAGE_NOT_FOUND,
                        Status.QUEUE_NOT_FOUND, Status.RECEIPT_MALFORMED)) {
                    worker.lose(job, CancelCause.LEASE_LOST);
                } else {
                    job.message.unsentProgress.compareAndSet(null, progress.isEmpty() ? null : progress);
                    long pause = Math.clamp(job.interval / 2, 2 * Time.TICK, Wire.LIMIT_GRACE_MS / 5);
                    job.renewAt = Time.now() + pause;
                    trouble = settlesItself ? trouble : result.error();
                }
            }
        }
        wake.release();
        if (trouble != null && !ended) {
            Holdfast.LOG.log(Level.WARNING, "cannot extend leases of " + options.queue() + ": " + trouble.getMessage());
        }
    }
}
