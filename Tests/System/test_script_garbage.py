"""Scripts that make much garbage, on three nodes through a follower: results, peak memory, and replicas that agree."""
import json
import pathlib
import re

import harness
import pytest

JOIN = "local s = '' for _, id in ipairs(redis.call('LRANGE', 'ids', 0, -1)) do s = s .. id .. ',' end return #s"
COUNT = """
local n = 0
for i = 0, redis.call('LLEN', 'jobs') - 1, 1000 do
  for _, job in ipairs(redis.call('LRANGE', 'jobs', i, i + 999)) do
    if cjson.decode(job).class == 'SendInvoiceJob' then n = n + 1 end
  end
end
return n"""
JOB = json.dumps({"class": "SendInvoiceJob", "queue": "default", "retry": True, "created_at": 1.7e9,
                  "args": [12345, "customer@example.org", {"locale": "en", "items": [1, 2, 3]}]})
# Stores all that reveals when collections ran and which addresses they reused. It starts inline and ends on a worker.
OBSERVE = """
local weak, objects, text = setmetatable({}, {__mode = 'v'}), {}, ('x'):rep(20000)
for i = 1, 3000 do
  weak[i] = {text .. i}
  if i % 100 == 0 then
    objects[{}] = i
    local seen = {collectgarbage('count'), next(weak), tostring({})}
    for _, number in pairs(objects) do seen[#seen + 1] = number end
    redis.call('RPUSH', KEYS[1], table.concat(seen, ' '))
  end
end
return (next(weak))"""


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*harness.CALM, "cluster.shards=1", "cluster.balance=false", "raft.state-check=1s")) as started:
        yield started


def connect(nodes, number):
    return harness.RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"], 300)


def leader(nodes):
    return harness.wait_until(lambda: [n for n in (1, 2, 3) if nodes.slots_led_by(n)], 20, "a leader")[0]


def peak_mebibytes(nodes):
    statuses = [pathlib.Path(f"/proc/{node['pid']}/status").read_text() for node in nodes.nodes]
    return [int(re.search(r"VmHWM:\s+(\d+)", status)[1]) >> 10 for status in statuses]


def run_in_little_memory(nodes, client, script):
    for node in nodes.nodes:
        # Resets the peak, which an earlier test may have raised.
        pathlib.Path(f"/proc/{node['pid']}/clear_refs").write_text("5")
    before = peak_mebibytes(nodes)
    reply = client.run("EVAL", script, 0)
    # Followers apply the script later.
    for number in (1, 2, 3):
        with connect(nodes, number) as other:
            other.run("GET", "missing")
    growth = [after - earlier for earlier, after in zip(before, peak_mebibytes(nodes), strict=True)]
    assert max(growth) < 32, (growth, reply)
    return reply


def test_joining_ids_needs_little_memory(nodes):
    with connect(nodes, leader(nodes) % 3 + 1) as client:
        client.run("RPUSH", "ids", *(f"{i:08}-0000-4000-8000-000000000000" for i in range(10_000)))
        assert run_in_little_memory(nodes, client, JOIN) == b":370000\r\n"


def test_decoding_jobs_in_pages_needs_little_memory(nodes):
    with connect(nodes, leader(nodes) % 3 + 1) as client:
        for start in range(0, 50_000, 2000):
            client.run("RPUSH", "jobs", *(JOB.replace("12345", str(i)) for i in range(start, start + 2000)))
        assert run_in_little_memory(nodes, client, COUNT) == b":50000\r\n"


def test_replicas_collect_at_the_same_points(nodes):
    first = leader(nodes)
    restarted = first % 3 + 1
    # This replica gets new engines, which have run none of the others' scripts.
    nodes.kill(restarted)
    with connect(nodes, restarted % 3 + 1) as client:
        assert client.run("EVAL_RO", "local t = {} for i = 1, 1e5 do t[i] = {} end return #t", 0) == b":100000\r\n"
        assert int(client.run("EVAL", OBSERVE, 1, "seen")[1:]) > 1, "the first weak value is collected"
        seen = client.run("LRANGE", "seen", 0, -1)
    assert seen.startswith(b"*30\r\n")
    nodes.restart(restarted)
    nodes.wait_ready()
    for number in (1, 2, 3):
        with connect(nodes, number) as client:

            def figure(name, client=client):
                return int(re.search(name + rb":(\d+)", client.run("INFO", "everything"))[1])

            goal = figure(b"martlet_state_checks") + 2
            harness.wait_until(lambda client=client, goal=goal: client.run("INCR", "writes") and figure(b"martlet_state_checks") >= goal,
                               60, "states are compared")
            assert figure(b"martlet_state_differences") == 0
            assert client.run("LRANGE", "seen", 0, -1) == seen
