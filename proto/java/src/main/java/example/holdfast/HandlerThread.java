package example.holdfast;

/** Notes whether a handler has found its interrupt status set, or has restored it. Its work may be half done. */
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

    /** Clears the current thread's interrupt status. Returns whether the handler has found it set, or restored it. */
    static boolean clearInterrupt() {
        interrupted();
        if (!(currentThread() instanceof HandlerThread thread)) {
            return true;
        }
        boolean wasNoticed = thread.noticed;
        thread.noticed = false;
        return wasNoticed;
    }
}
