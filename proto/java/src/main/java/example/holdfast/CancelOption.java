package example.holdfast;

/** Makes {@link Holdfast.Queue#cancel} remove more than scheduled messages. */
public enum CancelOption {
    /** Also those that are parked, or due but never delivered. */
    INCLUDE_READY,
    /** Also those that a consumer holds. */
    REVOKE
}
