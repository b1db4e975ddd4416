package example.holdfast;

/** A thread that can tell whether its handler has noticed an interrupt, and so may have left its work half done. */
final class HandlerThread extends Thread {
    private volatile boolean noticed;

    HandlerThread(Runnable task, String name) {
        super(task, name);
    }

    @Override
    public boolean isInterrupted() {
        boolean interrupted = super.isInterrupted();
        if (interrupted) {
            noticed = true;
        }
        return interrupted;
    }

    /** Code that has caught an InterruptedException restores the status with this. */
    @Override
    public void interrupt() {
        if (currentThread() == this) {
            noticed = true;
        }
        super.interrupt();
    }

    /** Clears the current thread's interrupt status. Returns whether it was set, and nothing has noticed that. */
    static boolean takeUnnoticedInterrupt() {
        boolean interrupted = interrupted();
        if (!(currentThread() instanceof HandlerThread thread)) {
            return false;
        }
        boolean unnoticed = interrupted && !thread.noticed;
        thread.noticed = false;
        return unnoticed;
    }
}
