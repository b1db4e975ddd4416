package example.holdfast;

/** Makes {@link Holdfast.Queue#cancel} remove more than scheduled messages. */
public enum CancelOption {
    /** Also those that are parked, or due but never delivered. */
    INCLUDE_READY,
    /** Also those that are ready again after a delivery, or that a consumer holds, whose handlers are cancelled. */
    REVOKE
}
