package example.holdfast.testing;

import example.holdfast.Holdfast;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * A JUnit extension that runs an empty node for each test. With {@code @ExtendWith(HoldfastServer.class)}, a test or a
 * BeforeEach method can take a parameter of type {@link TestNode} or {@link Holdfast}. A client without an explicit
 * cluster uses that node, and rejects calls between the tests.
 */
public final class HoldfastServer
        implements ParameterResolver, BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(HoldfastServer.class);

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        return context.getTestMethod().isPresent() && (type == TestNode.class || type == Holdfast.class);
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        TestNode node = node(context);
        return parameter.getParameter().getType() == Holdfast.class ? node.client() : node;
    }

    private static TestNode node(ExtensionContext context) {
        TestNode node = context.getStore(NAMESPACE).get(TestNode.class, TestNode.class);
        if (node == null) {
            node = TestNode.start();
            context.getStore(NAMESPACE).put(TestNode.class, node);
        }
        return node;
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        context.getStore(NAMESPACE).put(context.getUniqueId(), RunningNodes.TEST_CLASSES.incrementAndGet());
    }

    @Override
    public void afterAll(ExtensionContext context) {
        // JUnit also calls this if another extension has failed before this one's beforeAll.
        if (context.getStore(NAMESPACE).remove(context.getUniqueId()) != null) {
            RunningNodes.TEST_CLASSES.decrementAndGet();
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        node(context);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        TestNode node = context.getStore(NAMESPACE).remove(TestNode.class, TestNode.class);
        if (node != null) {
            node.close();
        }
    }
}
