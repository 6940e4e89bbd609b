import com.hazelcast.config.Config;
import com.hazelcast.config.FileSystemXmlConfig;
import com.hazelcast.core.Hazelcast;
import java.io.IOException;

/** A member of the CP subsystem, which is open source from 3.12 to 5.4. The argument is its configuration file. */
final class CpMember {
    public static void main(String[] args) throws IOException {
        Config config = new FileSystemXmlConfig(args[0]);
        config.getCPSubsystemConfig()
                .setCPMemberCount(config.getNetworkConfig().getJoin().getTcpIpConfig().getMembers().size())
                // By default, an operation with an unknown outcome is retried, and can be applied twice.
                .setFailOnIndeterminateOperationState(true);
        var counter = Hazelcast.newHazelcastInstance(config).getCPSubsystem().getAtomicLong("total");
        CounterService.serve(counter::get, counter::addAndGet);
    }
}
