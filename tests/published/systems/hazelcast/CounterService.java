import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.Executors;
import java.util.function.LongSupplier;
import java.util.function.LongUnaryOperator;

/** Exposes an IAtomicLong on port 8080, as {@code /value} and {@code /add?DELTA}. */
final class CounterService {
    private CounterService() {}

    static void serve(LongSupplier get, LongUnaryOperator add) throws IOException {
        HttpServer server = HttpServer.create(new InetSocketAddress(8080), 512);
        server.createContext("/value", request -> respond(request, get));
        server.createContext("/add", request -> {
            long delta = Long.parseLong(request.getRequestURI().getQuery());
            respond(request, () -> add.applyAsLong(delta));
        });
        server.setExecutor(Executors.newCachedThreadPool());
        server.start();
    }

    /** An exception closes the connection without a response, so the client records an unknown outcome. */
    private static void respond(HttpExchange request, LongSupplier operation) throws IOException {
        try (request) {
            byte[] result = Long.toString(operation.getAsLong()).getBytes(StandardCharsets.UTF_8);
            request.sendResponseHeaders(200, result.length);
            request.getResponseBody().write(result);
        }
    }
}
