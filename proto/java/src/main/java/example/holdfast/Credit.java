package example.holdfast;

/**
 * The credit of a worker's subscription. The monitor of the jobs guards it.
 *
 * <p>A settle offers the credit for the places that it frees, so that the node leases the next messages in the same
 * commit. That credit counts only if the response reports it. The response precedes the messages on the wire, but
 * another thread handles it. If the messages are counted first, the unused credit and the free places are both too low
 * by the same amount, so no extra credit is given.
 */
final class Credit {
    /** The credit in one SETTLE. */
    static final class Offer {
        final byte[] stream;
        final int amount;
        /** What the response has reported. */
        int granted;
        /** No response came, so the node may have added the credit. */
        boolean uncertain;

        private Offer(byte[] stream, int amount) {
            this.stream = stream;
            this.amount = amount;
        }

        static Offer none() {
            return new Offer(null, 0);
        }
    }

    /** What the subscription was given and has not yet used. */
    int unused;

    /** Names the subscription; null unless the leader has accepted one. */
    private byte[] stream;
    private int offered;
    private boolean uncertain;

    void begin(byte[] name) {
        stream = name;
    }

    void end() {
        stream = null;
        unused = 0;
        uncertain = false;
    }

    boolean hasOpenOffers() {
        return offered > 0;
    }

    /** If the amount is unknown, the subscription must end. */
    boolean isUncertain() {
        return uncertain;
    }

    /** Whether no message can arrive. */
    boolean isUsedUp() {
        return unused + offered == 0 && !uncertain;
    }

    /** Returns the offer for a settle that adds {@code freed} to the worker's free places. */
    Offer open(int freed, int freePlaces) {
        int amount = Math.min(freed, freePlaces + freed - unused);
        if (stream == null || uncertain || amount <= 0) {
            return Offer.none();
        }
        offered += amount;
        return new Offer(stream, amount);
    }

    /** No subscription begins while an offer is open, so the offer cannot belong to an earlier one. */
    void close(Offer offer) {
        offered -= offer.amount;
        if (stream != null && offer.amount > 0) {
            unused += offer.granted;
            uncertain |= offer.uncertain;
        }
    }
}
