import java.io.*;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;

/**
 * The set-up step, the leader probe and the action of the built-in Kafka. It is compiled with KafkaClient.
 *
 * <pre>
 * setup BROKERS        creates the topics, and exits with 0 once all their replicas are in sync
 * leader BROKERS KEY   prints the leader of the key's partition, and again whenever it changes
 * transfer BROKERS ID  moves the leadership of a broker's partitions to other replicas
 * </pre>
 *
 * The first two ask every broker for its metadata. Kafka's admin client asks just one, which may be partitioned from
 * the controllers, and does not reveal the leader epoch by which answers can be compared.
 */
public final class KafkaProbe {
    private static final int TIMEOUT_MS = 1000;

    record Partition(String topic, int index, int leader, int epoch, int replicas, int inSync) {}

    private KafkaProbe() {}

    public static void main(String[] args) throws InterruptedException {
        switch (args.length == 0 ? "" : args[0] + "/" + args.length) {
            case "setup/2" -> setup(args[1].split(","));
            case "leader/3" -> followLeader(args[1].split(","), args[2]);
            case "transfer/3" -> transferLeaders(args[1], Integer.parseInt(args[2]));
            default -> KafkaClient.exit("usage: KafkaProbe setup BROKERS | leader BROKERS KEY | transfer BROKERS ID");
        }
    }

    static void setup(String[] brokers) throws InterruptedException {
        String prefix = KafkaClient.TOPIC_PREFIX;
        List<String> topics = List.of(prefix + 0, prefix + 1, prefix + 2, "__consumer_offsets", "__transaction_state");
        String problem = "";
        for (int attempt = 0; attempt < 50; attempt++, Thread.sleep(200)) {
            try {
                for (String broker : brokers) {
                    for (Partition one : metadata(broker, topics)) {
                        if (one.leader() < 0 || one.inSync() < one.replicas()) {
                            throw new IOException(one.topic() + " has replicas that are not in sync");
                        }
                    }
                }
                return;
            } catch (IOException error) {
                problem = error.getMessage();
            }
        }
        KafkaClient.exit(problem);
    }

    static void followLeader(String[] brokers, String key) throws InterruptedException {
        TopicPartition wanted = KafkaClient.partitionOf(key);
        ExecutorService threads = Executors.newCachedThreadPool();
        List<Callable<List<Partition>>> queries = new ArrayList<>();
        for (String broker : brokers) {
            queries.add(() -> metadata(broker, List.of(wanted.topic())));
        }
        for (String printed = "none"; !System.out.checkError(); Thread.sleep(300)) {
            Partition newest = null;
            for (Future<List<Partition>> answer : threads.invokeAll(queries)) {
                try {
                    for (Partition one : answer.get()) {
                        if (one.index() == wanted.partition() && (newest == null || one.epoch() > newest.epoch())) {
                            newest = one;
                        }
                    }
                } catch (ExecutionException unreachable) {
                    continue;
                }
            }
            String leader = newest == null || newest.leader() < 0 ? "none" : "s" + newest.leader();
            if (!leader.equals(printed)) {
                System.out.println(leader);
                printed = leader;
            }
        }
        threads.shutdown();
    }

    /** Makes the broker the last replica of each partition that it leads, and elects the preferred leaders. */
    static void transferLeaders(String brokers, int id) throws InterruptedException {
        try (Admin admin = Admin.create(Map.of(
                "bootstrap.servers", brokers, "request.timeout.ms", 3000, "default.api.timeout.ms", 6000))) {
            Map<TopicPartition, Optional<NewPartitionReassignment>> moves = new HashMap<>();
            for (var topic : admin.describeTopics(admin.listTopics().names().get()).allTopicNames().get().values()) {
                for (var one : topic.partitions()) {
                    if (one.leader() != null && one.leader().id() == id) {
                        List<Integer> replicas = one.replicas().stream()
                            .map(node -> node.id()).sorted(Comparator.comparing(other -> other == id)).toList();
                        moves.put(new TopicPartition(topic.name(), one.partition()),
                            Optional.of(new NewPartitionReassignment(replicas)));
                    }
                }
            }
            if (moves.isEmpty()) {
                KafkaClient.exit("broker " + id + " leads no partition");
            }
            admin.alterPartitionReassignments(moves).all().get();
            admin.electLeaders(ElectionType.PREFERRED, moves.keySet()).all().get();
            System.out.println("moved " + moves.size() + " leaders");
        } catch (ExecutionException error) {
            KafkaClient.exit(error.getCause().toString());
        }
    }

    /** Sends a Metadata request of version 7, which also creates missing topics. */
    private static List<Partition> metadata(String broker, List<String> topics) throws IOException {
        ByteArrayOutputStream request = new ByteArrayOutputStream();
        DataOutputStream out = new DataOutputStream(request);
        out.writeShort(3); // API key
        out.writeShort(7); // version
        out.writeInt(0); // correlation id
        out.writeUTF("paxosctl");
        out.writeInt(topics.size());
        for (String topic : topics) {
            out.writeUTF(topic);
        }
        out.writeBoolean(true); // allow_auto_topic_creation
        try (Socket socket = new Socket()) {
            String[] address = broker.split(":");
            socket.connect(new InetSocketAddress(address[0], Integer.parseInt(address[1])), TIMEOUT_MS);
            socket.setSoTimeout(TIMEOUT_MS);
            DataOutputStream wire = new DataOutputStream(new BufferedOutputStream(socket.getOutputStream()));
            wire.writeInt(request.size());
            request.writeTo(wire);
            wire.flush();
            return partitions(new DataInputStream(new BufferedInputStream(socket.getInputStream())));
        }
    }

    private static List<Partition> partitions(DataInputStream in) throws IOException {
        in.skipNBytes(12); // size, correlation id, throttle time
        for (int brokers = in.readInt(); brokers > 0; brokers--) {
            in.skipNBytes(4); // id
            in.skipNBytes(in.readShort() + 4); // host, port
            in.skipNBytes(in.readShort()); // rack
        }
        in.skipNBytes(in.readShort()); // cluster id
        in.skipNBytes(4); // controller id
        List<Partition> found = new ArrayList<>();
        for (int topics = in.readInt(); topics > 0; topics--) {
            short error = in.readShort();
            String topic = in.readUTF();
            if (error != 0) {
                throw new IOException(topic + " does not exist (error " + error
                    + "); are there fewer brokers than its replication factor?");
            }
            in.skipNBytes(1); // is_internal
            for (int partitions = in.readInt(); partitions > 0; partitions--) {
                in.skipNBytes(2); // error
                found.add(new Partition(topic, in.readInt(), in.readInt(), in.readInt(), count(in), count(in)));
                count(in); // offline replicas
            }
        }
        return found;
    }

    /** Skips an array of broker ids, and returns its length. */
    private static int count(DataInputStream in) throws IOException {
        int length = in.readInt();
        in.skipNBytes(4L * length);
        return length;
    }
}
