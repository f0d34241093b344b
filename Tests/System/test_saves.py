"""SAVE, BGSAVE and LASTSAVE take and report snapshots."""
import harness
import pytest
from harness import RawClient, client_of, wait_until


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*harness.CALM, "cluster.shards=2", "node.loops=2", harness.ROUND_ROBIN, "journal.segment-size=1mb")) as started:
        yield started


def write_everywhere(nodes, value):
    """Writes to both shards, and waits until every replica has applied that."""
    for database in (0, 15):
        client_of(nodes, 1, db=database).set(value, 1)
    count = 2 * client_of(nodes, 1).dbsize()
    wait_until(lambda: all(client_of(nodes, number).memory_stats()["keys.count"] == count for number in (1, 2, 3)),
               10, "the replicas apply the writes")


def count_snapshots_with(nodes, number, value):
    newest = {file.name.split("-")[1]: file for file in sorted(nodes.path.glob(f"node-{number}/data/journal-*/snapshot-*.bin"))}
    return sum(value.encode() in file.read_bytes() for file in newest.values())


def run_backup_script(nodes):
    # Each call is a new connection, as with redis-cli, so the event loops take turns.
    before = {number: client_of(nodes, number).lastsave() for number in (1, 2, 3)}
    for number in before:
        assert client_of(nodes, number).bgsave(schedule=number == 1)
    wait_until(lambda: all(client_of(nodes, number).lastsave() > time for number, time in before.items()), 20, "LASTSAVE rises")


def test_backup_script_on_busy_and_idle_nodes(nodes):
    write_everywhere(nodes, "background")
    run_backup_script(nodes)
    assert [count_snapshots_with(nodes, number, "background") for number in (1, 2, 3)] == [2, 2, 2]
    run_backup_script(nodes)
    for number in (1, 2, 3):
        client = client_of(nodes, number)
        assert client.info("persistence").items() >= {
            "rdb_changes_since_last_save": 0, "rdb_bgsave_in_progress": 0, "rdb_last_bgsave_status": "ok", "rdb_saves": 2,
            "rdb_last_save_time": client.lastsave().timestamp()}.items()


def test_save_returns_once_the_snapshots_exist(nodes):
    write_everywhere(nodes, "foreground")
    for number in (1, 2, 3):
        assert count_snapshots_with(nodes, number, "foreground") == 0
        assert client_of(nodes, number).save()
        assert count_snapshots_with(nodes, number, "foreground") == 2


def test_bgrewriteaof_takes_snapshots():
    with harness.cluster(1, ("cluster.shards=1",)) as single:
        client = client_of(single, 1)
        client.set("key", "before the rewrite")
        taken = client.info("persistence")["martlet_snapshots_taken"]
        assert client.bgrewriteaof()
        wait_until(lambda: not client.info("persistence")["aof_rewrite_in_progress"], 20, "the rewrite ends")
        status = client.info("persistence")
        assert status["martlet_snapshots_taken"] > taken and (status["aof_rewrites"], status["aof_last_bgrewrite_status"]) == (1, "ok")


def test_a_save_in_progress_refuses_or_queues_the_next():
    with harness.cluster(1, ("cluster.shards=1", "journal.segment-size=1mb")) as single, \
            RawClient("127.0.0.1", single.nodes[0]["plain_port"]) as client:
        client.send_raw(b"BGSAVE\r\nBGSAVE\r\nBGSAVE SCHEDULE\r\nINFO persistence\r\nSAVE\r\n")
        assert [client.reply() for _ in range(3)] == [
            b"+Background saving started\r\n", b"-ERR Background save already in progress\r\n", b"+Background saving scheduled\r\n"]
        assert b"rdb_bgsave_in_progress:1" in client.reply()
        assert client.reply() == b"+OK\r\n"
