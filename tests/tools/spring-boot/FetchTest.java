import org.junit.jupiter.api.Test;

/** Maven's Surefire fetches what it needs to run tests only when it finds one. */
class FetchTest {
    @Test
    void surefireStartsJUnit() {}
}
