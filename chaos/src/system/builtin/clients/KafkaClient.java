import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.fasterxml.jackson.core.*;
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.PartitionInfo;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.NotEnoughReplicasException;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The paxosctl client for Kafka 4, built on the official producer and consumer. Its arguments are BROKERS WORKLOAD.
 * KAFKA_PRODUCER and KAFKA_CONSUMER override the driver's settings: "acks=1 retries=0".
 */
public final class KafkaClient {
    /** Partitions per topic. It must equal the brokers' num.partitions, because brokers create the topics. */
    static final int PARTITIONS = 4;
    static final String TOPIC_PREFIX = "paxosctl-";
    /** The key of operations that have none. */
    static final String DEFAULT_KEY = "k0";

    private KafkaClient() {}

    public static void main(String[] args) throws Exception {
        if (args.length != 2) {
            exit("usage: KafkaClient BROKERS WORKLOAD");
        }
        new Dispatcher(new Settings(args[0]), args[1]).serve();
    }

    static void exit(String message) {
        System.err.println(message);
        System.exit(1);
    }

    /** The keys k0, k1, ... fill the partitions of numbered topics. Any other key has a topic of its own. */
    static TopicPartition partitionOf(String key) {
        if (!key.matches("k(0|[1-9][0-9]{0,8})")) {
            return new TopicPartition(TOPIC_PREFIX + "x" + HexFormat.of().formatHex(key.getBytes(UTF_8)), 0);
        }
        int number = Integer.parseInt(key.substring(1));
        return new TopicPartition(TOPIC_PREFIX + number / PARTITIONS, number % PARTITIONS);
    }

    /** The inverse of partitionOf; empty for the unused partitions of a key's own topic. */
    static Optional<String> keyOf(TopicPartition partition) {
        String suffix = partition.topic().substring(TOPIC_PREFIX.length());
        if (!suffix.startsWith("x")) {
            return Optional.of("k" + (Integer.parseInt(suffix) * PARTITIONS + partition.partition()));
        }
        String key = new String(HexFormat.of().parseHex(suffix.substring(1)), UTF_8);
        return Optional.of(key).filter(unused -> partition.partition() == 0);
    }

    /** The node that leads a partition, according to the driver's metadata; null if unknown. */
    static String leaderOf(TopicPartition partition, Callable<List<PartitionInfo>> metadata) {
        try {
            return metadata.call().stream()
                .filter(info -> info.partition() == partition.partition() && info.leader() != null)
                .map(info -> "s" + info.leader().id()).findAny().orElse(null);
        } catch (Exception error) {
            return null;
        }
    }

    static List<Object> offsetAndValue(ConsumerRecord<String, String> record) {
        return Arrays.asList(record.offset(), Json.parseOrKeep(record.value()));
    }

    /** A response without its id. The type is "ok", "fail" (it never takes effect) or "info" (unknown). */
    record Response(String type, Object value, String error, String server, String failure) {
        /** A healthy cluster refuses nothing, so a failure is an error unless the plan asked for an abort. */
        Response(String type, Object value, String error, String server) {
            this(type, value, error, server, type.equals("fail") ? "error" : null);
        }

        static Response ok(Object value, String server) {
            return new Response("ok", value, null, server);
        }

        static Response error(String type, Throwable error) {
            Throwable cause = error instanceof ExecutionException ? error.getCause() : error;
            String detail = cause.getCause() == null ? "" : ": " + cause.getCause().getMessage();
            return new Response(type, null, cause.getClass().getSimpleName() + ": " + cause.getMessage() + detail, null);
        }
    }

    /** Creates producers and consumers. Apart from timeouts, they have the driver's defaults, including its retries. */
    static final class Settings {
        private final String brokers;
        private final Map<String, String> producer = overrides("KAFKA_PRODUCER", ProducerConfig.configNames());
        private final Map<String, String> consumer = overrides("KAFKA_CONSUMER", ConsumerConfig.configNames());

        Settings(String brokers) {
            this.brokers = brokers;
        }

        /** The driver ignores a misspelled setting, and the plan would then test the default. */
        private static Map<String, String> overrides(String variable, Set<String> known) {
            Map<String, String> settings = parse(System.getenv().getOrDefault(variable, ""));
            settings.forEach((name, value) -> {
                if (!known.contains(name) || value == null) {
                    exit(variable + ": `" + name + "` is not NAME=VALUE with a setting that the driver knows");
                }
            });
            return settings;
        }

        private static Map<String, String> parse(String text) {
            Map<String, String> settings = new HashMap<>();
            for (StringTokenizer words = new StringTokenizer(text); words.hasMoreTokens();) {
                String[] parts = words.nextToken().split("=", 2);
                settings.put(parts[0], parts.length == 2 ? parts[1] : null);
            }
            return settings;
        }

        private Map<String, Object> merge(String defaults, Map<String, String> overrides, String fixed) {
            Map<String, Object> all = new HashMap<>(parse("bootstrap.servers=" + brokers
                + " request.timeout.ms=1500 metadata.max.age.ms=5000 reconnect.backoff.max.ms=500"
                + " socket.connection.setup.timeout.ms=1000 socket.connection.setup.timeout.max.ms=2000"
                + " enable.metrics.push=false metric.reporters= " + defaults));
            all.putAll(overrides);
            all.putAll(parse(fixed));
            return all;
        }

        boolean retries() {
            return !"0".equals(producer.get("retries"));
        }

        Producer<String, String> producer(String fixed) {
            String defaults = "max.block.ms=2000 delivery.timeout.ms=3500 transaction.timeout.ms=8000";
            return new KafkaProducer<>(merge(defaults, producer, fixed), new StringSerializer(), new StringSerializer());
        }

        Consumer<String, String> consumer(String fixed) {
            String defaults = "isolation.level=read_committed auto.offset.reset=earliest enable.auto.commit=false"
                + " fetch.max.wait.ms=100 default.api.timeout.ms=2000";
            // The newer group protocol rejects these settings: its brokers decide them.
            if (!"consumer".equalsIgnoreCase(consumer.get("group.protocol"))) {
                defaults += " session.timeout.ms=6000 heartbeat.interval.ms=500 max.poll.interval.ms=10000";
            }
            return new KafkaConsumer<>(merge(defaults, consumer, fixed), new StringDeserializer(), new StringDeserializer());
        }
    }

    /** Reads requests, runs each on a thread, and responds before paxosctl would give up on the process. */
    static final class Dispatcher {
        private static final long DEADLINE_MS = 4300;

        private final ExecutorService threads = Executors.newCachedThreadPool();
        private final Deque<Reader> idleReaders = new ConcurrentLinkedDeque<>();
        private final Settings settings;
        private final boolean hasOffsets;
        private final Sender sender;
        private volatile Session session;

        Dispatcher(Settings settings, String workload) {
            this.settings = settings;
            hasOffsets = workload.equals("kafka");
            sender = new Sender(settings);
            session = new Session(settings);
        }

        void serve() throws IOException {
            // Load the driver's classes and connect now, so that the first operation does not time out.
            try {
                if (System.getenv("PAXOSCTL_FINAL_READS") == null) {
                    sender.connect();
                }
                idleReaders.push(new Reader(settings));
            } catch (KafkaException error) {
                exit("the driver rejects its settings: " + Response.error("fail", error).error());
            }
            read(partitionOf(DEFAULT_KEY), 0);
            print(Map.of("type", "ready", "concurrency", hasOffsets ? 4 : 32));
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
            for (String line; (line = input.readLine()) != null;) {
                Map<?, ?> request = (Map<?, ?>) Json.parse(line);
                threads.execute(() -> respond(request));
            }
            threads.shutdown();
        }

        private void respond(Map<?, ?> request) {
            Session used = session;
            Future<Response> running = threads.submit(() -> perform(request, used));
            Response response;
            try {
                response = running.get(DEADLINE_MS, MILLISECONDS);
            } catch (ExecutionException | InterruptedException | TimeoutException error) {
                running.cancel(true);
                String type = request.get("f").equals("read") ? "fail" : "info";
                response = error instanceof TimeoutException
                    ? new Response(type, null, "the driver did not return in time", null) : Response.error(type, error);
                if (Set.of("poll", "txn").contains(request.get("f"))) {
                    session = new Session(settings);
                    new Thread(used::close).start();
                }
            }
            Map<String, Object> line = new LinkedHashMap<>(Map.of("id", request.get("id")));
            line.put("type", response.type());
            line.put("value", response.value());
            line.put("error", response.error());
            line.put("failure", response.failure());
            line.put("server", response.server());
            line.values().removeIf(Objects::isNull);
            print(line);
        }

        private Response perform(Map<?, ?> request, Session used) throws InterruptedException {
            Object key = request.get("key");
            Object value = request.get("value");
            TopicPartition partition = partitionOf(key == null ? DEFAULT_KEY : key.toString());
            return switch ((String) request.get("f")) {
                case "send", "add", "append" -> sender.send(partition, value, hasOffsets);
                case "read" -> read(partition, value instanceof Number offset ? offset.longValue() : 0);
                case "poll" -> used.poll((Map<?, ?>) value);
                case "txn" -> used.transact((List<?>) value);
                default -> new Response("fail", null, "unsupported operation", null);
            };
        }

        private Response read(TopicPartition partition, long from) {
            Reader reader = Objects.requireNonNullElseGet(idleReaders.poll(), () -> new Reader(settings));
            try {
                return hasOffsets ? reader.page(partition, from) : reader.all(partition);
            } catch (KafkaException error) {
                return Response.error("fail", error);
            } finally {
                idleReaders.push(reader);
            }
        }

        private static synchronized void print(Object line) {
            System.out.writeBytes((Json.write(line) + "\n").getBytes(UTF_8));
            System.out.flush();
        }
    }

    /** Sends records outside transactions, through one producer that all threads share. */
    static final class Sender {
        private final Settings settings;
        private Producer<String, String> shared;

        Sender(Settings settings) {
            this.settings = settings;
        }

        synchronized Producer<String, String> connect() {
            if (shared == null) {
                shared = settings.producer("");
            }
            return shared;
        }

        private synchronized void discard(Producer<String, String> producer) {
            if (shared == producer) {
                shared = null;
                producer.close(Duration.ZERO);
            }
        }

        Response send(TopicPartition partition, Object value, boolean hasOffsets) throws InterruptedException {
            Producer<String, String> producer = connect();
            try {
                // send() reports missing metadata with the same exception as a record that timed out in flight.
                producer.partitionsFor(partition.topic());
            } catch (KafkaException error) {
                return Response.error("fail", error);
            }
            try {
                RecordMetadata stored = producer.send(record(partition, value)).get();
                Object result = Arrays.asList(stored.hasOffset() ? stored.offset() : null, value);
                String leader = leaderOf(partition, () -> producer.partitionsFor(partition.topic()));
                return Response.ok(hasOffsets ? result : null, leader);
            } catch (ExecutionException | KafkaException | IllegalStateException error) {
                // An error describes only the last attempt, and an earlier attempt may have been appended.
                Throwable cause = error.getCause();
                boolean isRejected = cause instanceof RecordTooLargeException
                    || cause instanceof NotEnoughReplicasException && !settings.retries();
                if (!isRejected && !(cause instanceof RetriableException)) {
                    discard(producer);
                }
                return Response.error(isRejected ? "fail" : "info", error);
            }
        }

        static ProducerRecord<String, String> record(TopicPartition partition, Object value) {
            return new ProducerRecord<>(partition.topic(), partition.partition(), null, Json.write(value));
        }
    }

    /** Reads a partition from a given offset, outside the consumer group. */
    static final class Reader {
        private final Consumer<String, String> records;
        /** The end offset of a read_committed consumer is the last stable offset, not the high watermark. */
        private final Consumer<String, String> watermarks;

        Reader(Settings settings) {
            records = settings.consumer("auto.offset.reset=none max.poll.records=10000");
            watermarks = settings.consumer("isolation.level=read_uncommitted");
        }

        /** Moves to an offset, and returns the high watermark. */
        private long open(TopicPartition partition, long from) {
            List<TopicPartition> only = List.of(partition);
            watermarks.assign(only);
            long end = watermarks.endOffsets(only).get(partition);
            records.assign(only);
            records.seek(partition, from == 0 ? watermarks.beginningOffsets(only).get(partition) : from);
            return end;
        }

        Response page(TopicPartition partition, long from) {
            long end = open(partition, from);
            List<Object> found = new ArrayList<>();
            long start = records.position(partition);
            for (int polls = 0; polls < 10 && start < end && records.position(partition) == start; polls++) {
                records.poll(Duration.ofMillis(100)).forEach(record -> found.add(offsetAndValue(record)));
            }
            return result(Map.of("records", found, "next", records.position(partition), "end", end), partition);
        }

        /** The dispatcher's deadline interrupts a read that does not reach the end. */
        Response all(TopicPartition partition) {
            long end = open(partition, 0);
            List<Object> found = new ArrayList<>();
            while (records.position(partition) < end) {
                records.poll(Duration.ofMillis(100)).forEach(record -> found.add(Json.parseOrKeep(record.value())));
            }
            return result(found, partition);
        }

        private Response result(Object value, TopicPartition partition) {
            return Response.ok(value, leaderOf(partition, () -> watermarks.partitionsFor(partition.topic(), Duration.ZERO)));
        }
    }

    /** The consumer and the transactional producer of the kafka workload. A session that hangs is replaced. */
    static final class Session implements ConsumerRebalanceListener {
        private final Settings settings;
        private final String transactionalId = "paxosctl-" + UUID.randomUUID();
        private Producer<String, String> producer;
        private boolean isInitialized;
        private Consumer<String, String> consumer;
        /** The argument of the last poll: {"assign": keys} or {"subscribe": keys}. */
        private Map<?, ?> binding = Map.of();
        /** The offsets at which partitions continue when they are assigned again. */
        private final Map<TopicPartition, OffsetAndMetadata> resumeAt = new HashMap<>();
        /** Keys whose position may have jumped since the last poll that was reported as ok. */
        private final Set<String> moved = new ConcurrentSkipListSet<>();
        /** Whether the group's consumer is past records that only a failed operation received. */
        private boolean mustRewind;
        /** The broker that served the current operation's last records. */
        private String server;

        Session(Settings settings) {
            this.settings = settings;
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            markMoved(partitions);
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            markMoved(partitions);
        }

        private void markMoved(Collection<TopicPartition> partitions) {
            partitions.forEach(partition -> keyOf(partition).ifPresent(moved::add));
        }

        private boolean isSubscribed() {
            return binding.containsKey("subscribe");
        }

        private void bind(Map<?, ?> wanted) {
            boolean subscribes = wanted.containsKey("subscribe");
            if (consumer != null && subscribes != isSubscribed()) {
                markMoved(consumer.assignment());
                Consumer<String, String> old = consumer;
                consumer = null;
                new Thread(old::close).start();
            }
            if (consumer == null) {
                consumer = settings.consumer(subscribes ? "group.id=paxosctl" : "");
            }
            List<TopicPartition> partitions = ((List<?>) wanted.get(subscribes ? "subscribe" : "assign")).stream()
                .map(key -> partitionOf(key.toString())).toList();
            if (subscribes) {
                consumer.subscribe(partitions.stream().map(TopicPartition::topic).distinct().toList(), this);
            } else {
                List<TopicPartition> added = new ArrayList<>(partitions);
                added.removeAll(consumer.assignment());
                consumer.assign(partitions);
                markMoved(added);
                added.stream().filter(resumeAt::containsKey).forEach(one -> consumer.seek(one, resumeAt.get(one)));
            }
            binding = wanted;
        }

        /** Polls once, and adds the offsets that follow the records to consumed. */
        private Map<String, Object> pollOnce(Map<?, ?> wanted, Map<TopicPartition, OffsetAndMetadata> consumed) {
            if (consumer == null || !wanted.equals(binding)) {
                bind(wanted);
            }
            if (mustRewind && isSubscribed()) {
                Map<TopicPartition, OffsetAndMetadata> committed = consumer.committed(consumer.assignment());
                for (TopicPartition partition : consumer.assignment()) {
                    if (committed.get(partition) == null) {
                        consumer.seekToBeginning(List.of(partition));
                    } else {
                        consumer.seek(partition, committed.get(partition));
                    }
                }
            }
            mustRewind = false;
            ConsumerRecords<String, String> polled = consumer.poll(Duration.ofMillis(100));
            Map<String, Object> records = new TreeMap<>();
            for (TopicPartition partition : polled.partitions()) {
                List<?> pairs = polled.records(partition).stream().map(KafkaClient::offsetAndValue).toList();
                keyOf(partition).ifPresent(key -> records.put(key, pairs));
                server = leaderOf(partition, () -> consumer.partitionsFor(partition.topic(), Duration.ZERO));
            }
            consumed.putAll(polled.nextOffsets());
            resumeAt.putAll(polled.nextOffsets());
            Map<String, Object> result = Map.of("records", records, "rebalance", List.copyOf(moved));
            moved.clear();
            return result;
        }

        /** Accounts for polls whose records the history does not show. */
        private void forgetPolls() {
            if (consumer != null) {
                markMoved(consumer.assignment());
                mustRewind = true;
            }
        }

        synchronized Response poll(Map<?, ?> wanted) {
            Map<TopicPartition, OffsetAndMetadata> consumed = new HashMap<>();
            Map<String, Object> result;
            server = null;
            try {
                result = pollOnce(wanted, consumed);
            } catch (KafkaException error) {
                forgetPolls();
                return Response.error("fail", error);
            }
            try {
                if (isSubscribed() && !consumed.isEmpty()) {
                    consumer.commitSync(consumed);
                }
            } catch (KafkaException error) {
                System.err.println("the offsets were not committed: " + error);
            }
            return Response.ok(result, server);
        }

        synchronized Response transact(List<?> steps) throws InterruptedException {
            server = null;
            try {
                begin();
            } catch (KafkaException | IllegalStateException error) {
                // After a timeout, initTransactions() may be called again.
                if (isInitialized || !(error instanceof RetriableException)) {
                    discardProducer();
                }
                return Response.error("fail", error);
            }
            Response response = runAndCommit(steps);
            if (!response.type().equals("ok") && steps.stream().anyMatch(step -> ((List<?>) step).get(0).equals("poll"))) {
                forgetPolls();
            }
            return response;
        }

        private void begin() {
            if (producer == null) {
                producer = settings.producer("transactional.id=" + transactionalId);
            }
            if (!isInitialized) {
                producer.initTransactions();
                isInitialized = true;
            }
            producer.beginTransaction();
        }

        private Response runAndCommit(List<?> steps) throws InterruptedException {
            List<Object> results = new ArrayList<>();
            Map<TopicPartition, OffsetAndMetadata> consumed = new HashMap<>();
            try {
                for (Object each : steps) {
                    List<?> step = (List<?>) each;
                    switch ((String) step.get(0)) {
                        case "send" -> results.add(send(step.get(1), step.get(2)));
                        case "poll" -> results.add(List.of("poll", pollOnce((Map<?, ?>) step.get(1), consumed)));
                        default -> {
                            abort();
                            return new Response("fail", null, "aborted", null, "aborted");
                        }
                    }
                }
                if (isSubscribed() && !consumed.isEmpty()) {
                    consumed.keySet().retainAll(consumer.assignment());
                    producer.sendOffsetsToTransaction(consumed, consumer.groupMetadata());
                }
            } catch (ExecutionException | KafkaException | IllegalStateException error) {
                // No commit was requested, so the transaction fails even if the abort does.
                abort();
                return Response.error("fail", error);
            }
            try {
                producer.commitTransaction();
                return Response.ok(results, server);
            } catch (KafkaException | IllegalStateException error) {
                // The next producer's initTransactions() completes the transaction, one way or the other.
                discardProducer();
                return Response.error("info", error);
            }
        }

        private List<Object> send(Object key, Object value) throws ExecutionException, InterruptedException {
            TopicPartition partition = partitionOf(key.toString());
            long offset = producer.send(Sender.record(partition, value)).get().offset();
            server = leaderOf(partition, () -> producer.partitionsFor(partition.topic()));
            return List.of("send", key, Arrays.asList(offset < 0 ? null : offset, value));
        }

        private void abort() {
            try {
                producer.abortTransaction();
            } catch (KafkaException | IllegalStateException error) {
                discardProducer();
            }
        }

        private void discardProducer() {
            Producer<String, String> old = producer;
            producer = null;
            isInitialized = false;
            if (old != null) {
                old.close(Duration.ZERO);
            }
        }

        synchronized void close() {
            discardProducer();
            if (consumer != null) {
                consumer.close();
            }
        }
    }

    /** JSON as maps, lists and scalars. Jackson's streaming API loads far fewer classes than its ObjectMapper. */
    static final class Json {
        private static final JsonFactory FACTORY = new JsonFactory();

        private Json() {}

        static Object parse(String text) throws IOException {
            try (JsonParser parser = FACTORY.createParser(text)) {
                return value(parser, parser.nextToken());
            }
        }

        /** Returns a corrupted record as text, so that the checker sees a value that nobody sent. */
        static Object parseOrKeep(String text) {
            try {
                return parse(String.valueOf(text));
            } catch (IOException error) {
                return text;
            }
        }

        private static Object value(JsonParser parser, JsonToken token) throws IOException {
            if (token == JsonToken.START_ARRAY) {
                List<Object> list = new ArrayList<>();
                while (parser.nextToken() != JsonToken.END_ARRAY) {
                    list.add(value(parser, parser.currentToken()));
                }
                return list;
            } else if (token == JsonToken.START_OBJECT) {
                Map<String, Object> map = new LinkedHashMap<>();
                for (String name; (name = parser.nextFieldName()) != null;) {
                    map.put(name, value(parser, parser.nextToken()));
                }
                return map;
            } else if (token == null) {
                throw new EOFException("no JSON value");
            }
            return token.isNumeric() ? parser.getNumberValueExact()
                : token.isBoolean() ? (Object) parser.getBooleanValue() : parser.getValueAsString();
        }

        static String write(Object value) {
            StringWriter text = new StringWriter();
            try (JsonGenerator generator = FACTORY.createGenerator(text)) {
                write(generator, value);
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
            return text.toString();
        }

        private static void write(JsonGenerator generator, Object value) throws IOException {
            if (value instanceof List<?> list) {
                generator.writeStartArray();
                for (Object element : list) {
                    write(generator, element);
                }
                generator.writeEndArray();
            } else if (value instanceof Map<?, ?> map) {
                generator.writeStartObject();
                for (Map.Entry<?, ?> entry : map.entrySet()) {
                    generator.writeFieldName(entry.getKey().toString());
                    write(generator, entry.getValue());
                }
                generator.writeEndObject();
            } else {
                generator.writeObject(value);
            }
        }
    }
}
