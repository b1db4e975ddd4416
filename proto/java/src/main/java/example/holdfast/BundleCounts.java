package example.holdfast;

/** How the parts of a bundle had ended when its final job was sent. */
public record BundleCounts(String bundle, long succeeded, long dead, long removed) {}
