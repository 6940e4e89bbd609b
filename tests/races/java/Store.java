import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.READ;
import static java.nio.file.StandardOpenOption.WRITE;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.UnaryOperator;
import java.util.zip.CRC32;

/**
 * A Bitcask-style store of registers and counters: append-only segments, an in-memory index and
 * background merges. Usage: {@code races-java IP PORT}, in the data directory.
 */
public final class Store {
  private static final boolean BUG = "java-1".equals(System.getenv("BUG"));
  private static final long MERGE_INTERVAL_MILLIS = 200;

  private record Location(Segment segment, long offset, int length) {}

  private record Move(String key, Location from, long offset) {}

  private record Response(int status, String body) {}

  private static final class Segment {
    final long id;
    final Path path;
    final FileChannel channel;

    Segment(long id) throws IOException {
      this.id = id;
      path = Path.of(id + ".data");
      channel = FileChannel.open(path, CREATE, READ, WRITE);
      try (var directory = FileChannel.open(Path.of("."))) {
        directory.force(true);
      }
    }

    /** Appends durably, and returns the offset. */
    long append(String records) throws IOException {
      long offset = channel.size();
      ByteBuffer buffer = ISO_8859_1.encode(records);
      while (buffer.hasRemaining()) {
        channel.write(buffer, offset + buffer.position());
      }
      channel.force(true);
      return offset;
    }
  }

  private final Map<String, Location> index = new ConcurrentHashMap<>();
  /** Keeps segments open while readers use them. */
  private final ReadWriteLock retirement = new ReentrantReadWriteLock();
  /** Confined to the merging thread. */
  private final List<Segment> sealed = new ArrayList<>();
  /** Guarded by {@code this}, which serializes writers. */
  private Segment active;

  private Store() throws IOException {
    var ids = new TreeSet<Long>();
    try (var paths = Files.newDirectoryStream(Path.of("."), "*.data")) {
      for (Path path : paths) {
        ids.add(Long.parseLong(path.getFileName().toString().replace(".data", "")));
      }
    }
    for (long id : ids) {
      replay(new Segment(id));
    }
    active = new Segment(ids.isEmpty() ? 0 : ids.last() + 1);
  }

  private void replay(Segment segment) throws IOException {
    segment.channel.force(true); // A killed process may have left unsynced records.
    long offset = 0;
    for (String line : Files.readString(segment.path, ISO_8859_1).split("(?<=\n)")) {
      String[] fields = line.split(" ");
      if (fields.length != 3 || !line.equals(encode(fields[0], fields[1]))) {
        break;
      }
      index.put(fields[0], new Location(segment, offset, line.length()));
      offset += line.length();
    }
    sealed.add(segment);
  }

  private static String encode(String key, String value) {
    String row = key + " " + value;
    var crc = new CRC32();
    crc.update(row.getBytes(ISO_8859_1));
    return row + " " + Long.toHexString(crc.getValue()) + "\n";
  }

  private static String load(Location location) throws IOException {
    var buffer = ByteBuffer.allocate(location.length());
    while (buffer.hasRemaining()) {
      if (location.segment().channel.read(buffer, location.offset() + buffer.position()) < 0) {
        throw new EOFException(location.segment().path.toString());
      }
    }
    return new String(buffer.array(), ISO_8859_1);
  }

  private static void fatal(IOException error) {
    System.err.println("fatal: " + error);
    Runtime.getRuntime().halt(1);
  }

  private String get(String key) throws IOException {
    retirement.readLock().lock();
    try {
      Location location = index.get(key);
      return location == null ? "null" : load(location).split(" ")[1];
    } finally {
      retirement.readLock().unlock();
    }
  }

  /** Replaces a value atomically, unless {@code change} returns null. */
  private synchronized Response update(String key, UnaryOperator<String> change) {
    try {
      String value = change.apply(get(key));
      if (value == null) {
        return new Response(409, "");
      }
      String line = encode(key, value);
      index.put(key, new Location(active, active.append(line), line.length()));
    } catch (IOException error) {
      fatal(error);
    }
    return new Response(200, "");
  }

  private void merge() throws IOException {
    long outputId;
    synchronized (this) {
      if (active.channel.size() == 0) {
        return;
      }
      // Recovery replays the output after its inputs, and before all later writes.
      outputId = active.id + 1;
      sealed.add(active);
      active = new Segment(outputId + 1);
    }
    var moves = new ArrayList<Move>();
    var records = new StringBuilder();
    for (var entry : index.entrySet()) {
      if (entry.getValue().segment().id < outputId) {
        moves.add(new Move(entry.getKey(), entry.getValue(), records.length()));
        records.append(load(entry.getValue()));
      }
    }
    var output = new Segment(outputId);
    output.append(records.toString());
    for (Move move : moves) {
      relocate(move, output);
    }
    retireSealed();
    sealed.add(output);
  }

  private void relocate(Move move, Segment output) {
    if (index.get(move.key()) != move.from()) {
      return; // Overwritten during the merge.
    }
    var target = new Location(output, move.offset(), move.from().length());
    if (BUG) {
      index.put(move.key(), target);
    } else {
      index.replace(move.key(), move.from(), target);
    }
  }

  private void retireSealed() throws IOException {
    retirement.writeLock().lock();
    try {
      for (Segment segment : sealed) {
        segment.channel.close();
        Files.delete(segment.path);
      }
      sealed.clear();
    } finally {
      retirement.writeLock().unlock();
    }
  }

  private static long number(String value) {
    return value.equals("null") ? 0 : Long.parseLong(value);
  }

  private Response route(String[] path) throws IOException {
    String key = path[2];
    return switch (path[1]) {
      case "register" -> new Response(200, get(key));
      case "counter" -> new Response(200, Long.toString(number(get(key))));
      case "write" -> update(key, old -> path[3]);
      case "cas" -> update(key, old -> old.equals(path[3]) ? path[4] : null);
      case "add" -> update(key, old -> Long.toString(number(old) + number(path[3])));
      default -> new Response(400, "");
    };
  }

  private void handle(HttpExchange exchange) throws IOException {
    try (exchange) {
      Response response = route(exchange.getRequestURI().getRawPath().split("/", -1));
      byte[] body = (response.body() + "\n").getBytes(ISO_8859_1);
      exchange.sendResponseHeaders(response.status(), body.length);
      exchange.getResponseBody().write(body);
    }
  }

  public static void main(String[] args) throws InterruptedException {
    System.setProperty("sun.net.httpserver.nodelay", "true");
    try {
      var store = new Store();
      var server = HttpServer.create(new InetSocketAddress(args[0], Integer.parseInt(args[1])), 0);
      server.createContext("/", store::handle);
      server.setExecutor(Executors.newCachedThreadPool());
      server.start();
      while (true) {
        Thread.sleep(MERGE_INTERVAL_MILLIS);
        store.merge();
      }
    } catch (IOException error) {
      fatal(error);
    }
  }
}
