package example.holdfast;

import example.holdfast.wire.Wire;
import java.util.function.Supplier;

/** One step of {@link Holdfast#tx}. Queues and messages create them. */
public final class TxStep {
    final Supplier<Wire.TxItem> item;
    final Message acked;
    /** For the job of a kind: its queue, which is created if it is missing. Otherwise null. */
    final String queueOfKind;

    TxStep(Supplier<Wire.TxItem> item, Message acked) {
        this(item, acked, null);
    }

    TxStep(Supplier<Wire.TxItem> item, Message acked, String queueOfKind) {
        this.queueOfKind = queueOfKind;
        this.item = item;
        this.acked = acked;
    }
}
