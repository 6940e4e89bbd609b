version: 1
name: jgroups-raft
about: a map, replicated by Raft on JGroups
lists:
  hosts: {each: "{ip}[7800]", join: ","}
  members: {each: "{name}", join: ","}
servers:
  files:
    stack.xml: |
      <config xmlns="urn:org:jgroups">
        <TCP bind_addr="{ip}" bind_port="7800" port_range="0" tcp_nodelay="true"/>
        <TCPPING initial_hosts="{hosts}" port_range="0"/>
        <MERGE3 min_interval="1000" max_interval="3000"/>
        <FD_ALL3 timeout="5000" interval="1000"/>
        <VERIFY_SUSPECT2 timeout="1000"/>
        <pbcast.NAKACK2 use_mcast_xmit="false"/>
        <UNICAST3/>
        <pbcast.STABLE/>
        <raft.NO_DUPES/>
        <pbcast.GMS join_timeout="2000"/>
        <FRAG4/>
        <raft.ELECTION/>
        <raft.RAFT members="{members}" raft_id="{name}" log_dir="{dir}"
                   log_class="org.jgroups.protocols.raft.FileBasedLog"/>
        <raft.REDIRECT/>
      </config>
  start: "map-server {dir}/stack.xml {name}"
  ready: {http: {port: 8080, path: /ready}}
  within: 120s
clients: {speaks: http, port: 8080, read: "GET /map/{key}", write: "PUT /map/{key} {value}"}
workloads: [register]
claims: linearizable
# NO_DUPES rejects a restarted member until its predecessor has left the view.
survives: [pause, network]
