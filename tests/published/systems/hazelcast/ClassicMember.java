import com.hazelcast.config.Config;
import com.hazelcast.config.FileSystemXmlConfig;
import com.hazelcast.core.Hazelcast;
import java.io.IOException;

/** A member of a release before 3.12. The argument is its configuration file. */
final class ClassicMember {
    public static void main(String[] args) throws IOException {
        Config config = new FileSystemXmlConfig(args[0]);
        var counter = Hazelcast.newHazelcastInstance(config).getAtomicLong("total");
        CounterService.serve(counter::get, counter::addAndGet);
    }
}
