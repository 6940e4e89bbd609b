import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.concurrent.Executors;
import org.jgroups.JChannel;
import org.jgroups.raft.blocks.ReplicatedStateMachine;

/** Serves a ReplicatedStateMachine on port 8080. Arguments: the protocol stack's file, and the member's name. */
final class MapServer {
    public static void main(String[] args) throws Exception {
        JChannel channel = new JChannel(args[0]).name(args[1]);
        ReplicatedStateMachine<String, String> map = new ReplicatedStateMachine<>(channel);
        map.timeout(3000);
        channel.connect("map");

        HttpServer server = HttpServer.create(new InetSocketAddress(8080), 512);
        server.createContext("/", request -> respond(request, map));
        server.setExecutor(Executors.newCachedThreadPool());
        server.start();
    }

    /** An exception closes the connection without a response, so the client records an unknown outcome. */
    private static void respond(HttpExchange request, ReplicatedStateMachine<String, String> map) throws IOException {
        try (request) {
            String key = request.getRequestURI().getPath();
            String value;
            if (key.equals("/ready")) {
                value = map.put(key, "true");
            } else if (request.getRequestMethod().equals("PUT")) {
                value = map.put(key, new String(request.getRequestBody().readAllBytes(), UTF_8));
            } else {
                value = map.get(key);
            }
            byte[] body = String.valueOf(value).getBytes(UTF_8);
            request.sendResponseHeaders(200, body.length);
            request.getResponseBody().write(body);
        } catch (Exception error) {
            throw new IOException(error);
        }
    }
}
