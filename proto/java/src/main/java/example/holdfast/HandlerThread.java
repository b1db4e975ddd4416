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

    /** Returns whether the current thread's handler has done so, and forgets that. */
    static boolean takeNotice() {
        if (!(currentThread() instanceof HandlerThread thread)) {
            return true;
        }
        boolean wasNoticed = thread.noticed;
        thread.noticed = false;
        return wasNoticed;
    }
}
