// What both Spring applications of remoting_spring.py do: send until their input ends, and report each job.

package load;

import java.util.concurrent.CompletableFuture;

public class Load {
    public interface Sender {
        void send(String kind, String key, String body) throws Exception;
    }

    public static void work(String consumer, String body) {
        System.out.println("begin " + consumer + " " + body);
        java.util.concurrent.locks.LockSupport.parkNanos(Long.parseLong(body.split(":")[2]) * 1000000);
        System.out.println("end " + consumer + " " + body);
    }

    public static void run(Sender sender) throws Exception {
        var ended = CompletableFuture.runAsync(() -> new java.util.Scanner(System.in).hasNext());
        for (int n = 0; !ended.isDone(); Thread.sleep(200)) {
            String kind = n % 10 == 3 ? "delayed" : n % 10 == 7 ? "transaction" : "ordered";
            String key = kind.equals("ordered") ? "k" + n % 4 : "single" + n, body = key + ":" + n + ":300:" + kind;
            try {
                System.out.println("sending - " + body);
                sender.send(kind, key, body);
                n++;
            } catch (Exception error) {
                System.out.println("failed - " + body + " " + error);
            }
        }
        System.out.println("finished - -");
    }
}
