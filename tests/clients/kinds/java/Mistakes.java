import example.holdfast.Jobs;
import example.holdfast.Kind;
import java.time.Duration;

/** javac must report exactly the lines that are marked. */
final class Mistakes {
    record Invoice(int order, String to) {}

    static final Kind<Invoice, Integer> INVOICE = new Jobs().kind("invoice", Invoice.class, Integer.class).tries(10);

    static void use() {
        int size = INVOICE.send(new Invoice(17, "ann")).result(Duration.ZERO);
        INVOICE.send(new Invoice("17", "ann")); // wrong
        INVOICE.send("ann"); // wrong
        INVOICES.send(new Invoice(size, "ann")); // wrong
        INVOICE.handleWithResult((invoice, job) -> invoice.to()); // wrong
        String text = INVOICE.sent("id").result(Duration.ZERO); // wrong
    }
}
