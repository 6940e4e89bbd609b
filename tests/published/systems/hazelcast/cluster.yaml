version: 1
name: hazelcast
about: an in-memory data grid with an atomic counter
lists:
  members: {each: "<member>{ip}:5701</member>", join: ""}
servers:
  count: 3
  files:
    # The default timeouts are minutes long.
    member.xml: |
      <hazelcast xmlns="http://www.hazelcast.com/schema/config">
        <properties>
          <property name="hazelcast.phone.home.enabled">false</property>
          <property name="hazelcast.initial.min.cluster.size">3</property>
          <property name="hazelcast.wait.seconds.before.join">1</property>
          <property name="hazelcast.heartbeat.interval.seconds">1</property>
          <property name="hazelcast.max.no.heartbeat.seconds">5</property>
          <property name="hazelcast.merge.first.run.delay.seconds">3</property>
          <property name="hazelcast.merge.next.run.delay.seconds">3</property>
        </properties>
        <network>
          <join>
            <multicast enabled="false"/>
            <tcp-ip enabled="true">{members}</tcp-ip>
          </join>
          <interfaces enabled="true"><interface>{ip}</interface></interfaces>
        </network>
      </hazelcast>
  start: "hazelcast-member {dir}/member.xml"
  ready: {http: {port: 8080, path: /value}}
  within: 180s
clients: {speaks: http, port: 8080, read: "GET /value", add: "POST /add?{value}"}
workloads: [counter]
# Members store nothing on disk.
survives: [pause, network]
