import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.Executors;

/** Usage: Raiser uncaught|handled PLACE... Throws an exception in each place, and then prints `standing by`. */
public class Raiser {
    static String mode;

    static void fail(String place) {
        var error = new IllegalStateException("broken " + place, new IOException("a cause"));
        if (mode.equals("uncaught")) throw error;
        error.printStackTrace();
    }

    public static void main(String[] arguments) throws Exception {
        mode = arguments[0];
        for (int index = 1; index < arguments.length; index++) {
            String place = arguments[index];
            switch (place) {
                case "thread" -> Thread.ofPlatform().start(() -> fail(place)).join();
                case "task" -> {
                    var worker = new Thread[1];
                    try (var pool = Executors.newSingleThreadExecutor()) {
                        pool.execute(() -> {
                            worker[0] = Thread.currentThread();
                            fail(place);
                        });
                    }
                    worker[0].join();
                }
                case "handler" -> {
                    var server = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
                    new Socket(server.getInetAddress(), server.getLocalPort()).close();
                    server.accept();
                    Thread.ofVirtual().start(() -> fail(place)).join();
                }
                case "child" -> {
                    String java = ProcessHandle.current().info().command().orElseThrow();
                    String classes = System.getProperty("java.class.path");
                    new ProcessBuilder(java, "-cp", classes, "Raiser", mode, "in-child").inheritIO().start().waitFor();
                }
                case "in-child" -> {
                    fail("child");
                    return;
                }
                default -> fail(place);
            }
        }
        System.out.println("standing by");
        Thread.sleep(600_000);
    }
}
