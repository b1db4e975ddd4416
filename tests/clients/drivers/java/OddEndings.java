import java.util.concurrent.CancellationException;

/** The ways in which a handler ends for the outcome {@code odd}. */
final class OddEndings {
    private static final class Unprintable extends RuntimeException {
        private static final long serialVersionUID = 1;

        @Override
        public String getMessage() {
            throw new AssertionError("no text");
        }
    }

    private OddEndings() {}

    static void end(int n) throws Exception {
        switch (n % 7) {
            case 0 -> throw new Unprintable();
            case 1 -> throw new OutOfMemoryError();
            case 2 -> throw new InterruptedException();
            case 3 -> {
                Thread.currentThread().interrupt();
                throw new CancellationException();
            }
            case 4 -> {
                Exception first = new Exception("a cycle");
                first.initCause(new Exception(first));
                throw first;
            }
            case 5 -> throw new StackOverflowError();
            default -> throw null;
        }
    }
}
