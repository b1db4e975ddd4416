package example.holdfast;

/**
 * What a cancel has done.
 *
 * @param cancelled how many messages it has removed
 * @param left how many messages with the key are still there
 * @param explanation why they were left
 */
public record CancelReport(long cancelled, long left, String explanation) {}
