def test_a_minority_catches_up(cluster):
    with cluster.fault("kill", "leader") as [old_leader]:
        with cluster.fault("pause", "leader") as [new_leader]:
            assert new_leader != old_leader
            cluster.run("chat", "--name", "ann", stdin="hello\n")
        cluster.run("chat", "--name", "ann", stdin="again\n")
    cluster.run("heal", "--wait")
    servers = [node for node in cluster.json("ps")["nodes"] if node["kind"] == "server"]
    assert [server["paxos"]["messages"] for server in servers] == [2] * 5
