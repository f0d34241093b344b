"""Redis's own Tcl units (Tests/RedisSuite): how they are run, and how a run is judged.

The judge is redis-server: each unit runs against it too, and the tests that it passes are those that
Martlet must pass, less those of the skip file. So a test that vanishes (its block was aborted, its
unit ended early) is noticed like one that fails."""
import collections
import contextlib
import copy
import itertools
import os
import re
import signal
import subprocess
import tempfile

from harness import ROOT, RawClient, free_base_port

FOLDER = ROOT / "Tests/RedisSuite"
# Debian's source package of this version is what `fetch` gets.
VERSION = "7.0.15"
OPTIONS = [
    "--ignore-encoding", "--ignore-digest", "--durable",
    "--tags", "-needs:debug -needs:repl"]
# Of these the suite calls all tests slow. Of other units such tests are left out.
ALL_SLOW = ["type/list-2", "querybuf"]
# The suite runs these only with a server that it has started itself. The numbers are those of the blocks, from 0, that
# don't need one. Others start a replica, read what it is sent, or count from the server's start. Block 0 of maxmemory
# expects clients' buffers to push keys out, and here they don't count.
NEED_NO_OWN_SERVER = {"info": [0], "pubsubshard": [0], "obuf-limits": [0], "maxmemory": [1, 3], "client-eviction": [0]}
# The unit maxmemory first writes until 4 KB are left. That would never end, since keys go up to a sixteenth ahead of the
# limit: so it also stops at the first eviction. Its test of rehashing leaves 10 KB, which must lie below that sixteenth, and
# passed or not by when the next tick came. What it asserts is unchanged.
CHANGES = {"maxmemory": {
    "$used + 10*1024": "$used*16/15 + 10*1024", "r set k2 v2": "r set k2 v2; after 300",
    "set numkeys 0": "set numkeys 0; set evicted [s evicted_keys]",
    "[s used_memory]+4096 > $limit": "[s used_memory]+4096 > $limit || [s evicted_keys] > $evicted"}}
# INFO memory describes the node's own replicas, so these wait until a follower has applied the write.
CHANGES["lazyfree"] = {
    "set peak_mem": 'wait_for_condition 600 100 {[s used_memory] > $orig_mem+1000000} else {fail "no growth"}; set peak_mem'}
CHANGES["scripting"] = {
    f"assert {condition}": f'wait_for_condition 600 100 {condition} else {{fail "wrong number of scripts"}}'
    for condition in (f'{{ [string match "*number_of_cached_scripts:{count}*" [r info Memory]] }}' for count in (0, 100))}
# These write on one connection without waiting until the read on another has blocked.
CHANGES["type/stream-cgroups"] = {
    f"{read}\n": f"{read}; wait_for_blocked_clients_count 1\n"
    for read in ('$rd XREAD BLOCK 0 STREAMS mystream "$"', '$rd XREADGROUP GROUP mygroup Alice BLOCK 0 STREAMS mystream ">"')}
# The owner of a spread key counts a transaction's write when it executes it, which may be after the reply.
CHANGES["introspection-2"] = {
    "assert_match {*calls=1,*} [cmdstat exec]": "assert_match {*calls=1,*} [cmdstat exec]; "
        'wait_for_condition 600 100 {[cmdstat set] ne "" && [cmdstat expire] ne ""} else {fail "not counted"}'}
# Redis closes a client as soon as the budget is exceeded, and Martlet once it has stalled for 2 s, so these wait for the eviction.
# The overrides restore the parameters after each block, which expects a new server.
CHANGES["client-eviction"] = {
    "start_server {}": "start_server {overrides {maxmemory 0 maxmemory-clients 0 client-output-buffer-limit {normal 0 0 0}}}",
    "assert {![client_exists $cname]}": 'wait_for_condition 600 100 {![client_exists $cname]} else {fail "not evicted"}',
    "[expr $maxmemory_clients / 2]":
        '[expr $maxmemory_clients / 2]; wait_for_condition 600 100 {[regexp -all name=client [r client list]] < $client_count} else {fail "not evicted"}',
    # Another connection's request can overtake a large request or reply.
    "set tot_mem": 'wait_for_condition 600 100 {[client_field $cname tot-mem] >= $n} else {fail "not read"}; set tot_mem',
    "# Validate obuf-clients": 'wait_for_condition 600 100 {![client_exists obuf-client]} else {fail "not closed"}; #',
    # qbuf includes the request's header here.
    "[client_field qbuf-client qbuf] ==": "[client_field qbuf-client qbuf] >=",
    # A client's requests are paused at 1 MB of unread output.
    "tot-mem] > [mb 10]": "tot-mem] > [kb 512]"}
# The tags that put a unit's keys into one slot. Dots replace the braces, since tests check the lengths of names.
HASH_TAG = re.compile(r"(?<!\$)\{(t|k|tag)\}")

COLOR = re.compile(r"\x1b\[[0-9;]*m")
STATUS = re.compile(r"\[(?:\d+/\d+ )?([A-Za-z]+)\]: (.*)")
PASSED = re.compile(r"(.*) \(\d+ ms\)")
# How much of a failure's text is shown: some have the whole of INFO, or of a script, in them.
LINES_SHOWN = 12


def fetch(name="redis"):
    """The folder of the suite, which is fetched if it isn't there."""
    done = subprocess.run([FOLDER / "fetch", name], stdout=subprocess.PIPE, text=True, timeout=200)
    assert done.returncode == 0, f"{FOLDER}/fetch ended with status {done.returncode}"
    return done.stdout.strip()


def check_judge():
    """The redis-server at hand must be of the suite's version."""
    text = subprocess.run(["redis-server", "--version"], capture_output=True, text=True).stdout
    found = re.search(r" v=(\S+)", text)
    assert found and found[1] == VERSION, (
        f"the suite and its expected results are those of redis-server {VERSION}; here is {text!r}")


class Run:
    """What one unit printed when it was run against one server."""

    def __init__(self, output, status):
        self.passed = collections.Counter()
        self.skipped = collections.Counter()
        # (name of the test or None, what the suite says)
        self.failures = []
        self.ignored = 0
        self.done = False
        self.timed_out = False
        self.status = status
        kind = text = None
        for line in COLOR.sub("", output).splitlines():
            found = STATUS.fullmatch(line)
            if not found:
                # Messages of failures have several lines; the summary at the end repeats them.
                if line.strip() == "The End":
                    kind = None
                if kind in ("err", "exception", "TIMEOUT"):
                    text.append(line)
                continue
            kind, text = found[1], [found[2]]
            if kind == "ok":
                self.passed[PASSED.fullmatch(found[2])[1]] += 1
            elif kind == "skip":
                self.skipped[found[2]] += 1
            elif kind == "ignore":
                self.ignored += 1
            elif kind == "done":
                self.done = True
            elif kind in ("err", "exception", "TIMEOUT"):
                self.timed_out |= kind == "TIMEOUT"
                self.failures.append((kind, text))

    def problems(self):
        """Each failure in the suite's own words; a unit that ended early is one too."""
        found = []
        for kind, text in self.failures:
            lines = [line for line in text if line.strip()]
            found.append("\n".join([f"[{kind}]: {lines[0]}", *lines[1:LINES_SHOWN]]))
        if not found and not (self.done and self.status == 0):
            found.append(f"the unit ended early, with status {self.status}")
        return found


def without_tags(run):
    """The run that is expected of the same unit without its hash tags, which mean nothing to a standalone redis-server.

    Only the names of tests change. If removing a tag broke a test, that test would fail on Martlet and be reported."""
    renamed = copy.copy(run)
    renamed.passed = collections.Counter(HASH_TAG.sub(r".\1.", name) for name in run.passed.elements())
    return renamed


def judge(ours, theirs, skipped):
    """What is wrong with a run against Martlet, as lines of text.

    - Parameters: `theirs` is redis-server's run, `skipped` the names that were to be skipped."""
    problems = [f"redis-server itself: {problem}" for problem in theirs.problems()]
    if not problems and not theirs.passed:
        problems.append("redis-server itself passes no test of this unit")
    problems += ours.problems()
    expected = collections.Counter(
        {name: count for name, count in theirs.passed.items() if name not in skipped})
    failed = {text[0].split(" in tests/unit/")[0] for _, text in ours.failures}
    for name in expected - ours.passed:
        if name not in failed:
            problems.append(f"passed {ours.passed[name]} of {expected[name]} times: {name}")
    for name, count in (ours.passed - expected).items():
        problems.append(f"passed {count} times more than by redis-server: {name}")
    return problems


def run_unit(suite, unit, port, flags, skipped=(), environment=None, timeout=900):
    """Runs a unit, a path below tests/unit, against the server on `port`.

    - Parameters: `flags` begin with `--singledb` or `--cluster-mode`; after `timeout` seconds without an
      outcome the suite gives up."""
    with tempfile.NamedTemporaryFile("w", suffix=".skip") as file:
        file.write("".join(f"{name}\n" for name in skipped))
        file.flush()
        # The suite's own processes meet on one of the 32 ports before the base port.
        process = subprocess.Popen(
            ["./runtest", "--host", "127.0.0.1", "--port", str(port), *flags, *OPTIONS,
             *([] if unit in ALL_SLOW else ["--tags", "-slow"]),
             "--baseport", str(free_base_port() + 32), "--timeout", str(timeout),
             "--skipfile", file.name, "--single", f"unit/{unit}"],
            cwd=suite, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            env={**os.environ, "LC_ALL": "C.UTF-8", **(environment or {})}, start_new_session=True)
        try:
            output = process.communicate()[0]
        except BaseException:
            # The suite runs its units in a child, of the same group.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            raise
    return Run(output.decode(errors="replace"), process.returncode)


class Skips:
    """The tests that are left out.

    One a line: its unit, a blank, and its name as the suite prints it; `cluster:UNIT` or `spread:UNIT` for that setup only. A line `# until WORD...`
    begins a group that waits for commands (or subcommands, COMMAND|SUBCOMMAND), a line
    `# because TEXT` one that is left out for good. Other lines that begin with `#` are comments."""

    def __init__(self, text):
        self.names = collections.defaultdict(list)
        # (the commands, how many lines) of each group that waits.
        self.waiting = []
        self.errors = []
        self.count = 0
        group = None
        for number, line in enumerate(text.splitlines(), 1):
            if not line.strip():
                continue
            if line.startswith("#"):
                found = re.fullmatch(r"# (until|because) (\S.*)", line)
                if found:
                    group = found[1]
                    if group == "until":
                        self.waiting.append((number, found[2].split()))
                continue
            unit, _, name = line.partition(" ")
            if group is None:
                self.errors.append(f"line {number} is in no group")
            if name in self.names[unit] or not name:
                self.errors.append(f"line {number} says nothing new: {line}")
            self.names[unit].append(name)
            self.count += 1

    def unknown(self, passed):
        """The lines whose test redis-server doesn't pass, so that there is nothing to skip.

        - Parameter passed: the names that it passes, by unit."""
        return [f"{unit} {name}" for unit, names in self.names.items() for name in names
                if name not in passed.get(unit.split(":")[-1], ())]

    def overdue(self, port):
        """The groups whose commands the server on `port` has, all of them."""
        with RawClient("127.0.0.1", port) as client:
            def has(command):
                return client.run("COMMAND", "INFO", command) not in (
                    b"*1\r\n*-1\r\n", b"*1\r\n$-1\r\n", b"*1\r\n_\r\n")
            return [f"line {number}: there is {' and '.join(commands)} now"
                    for number, commands in self.waiting if all(map(has, commands))]


@contextlib.contextmanager
def suite_with(unit, source):
    """A copy of the suite, of links, that has one more unit."""
    with tempfile.TemporaryDirectory(prefix="martlet-suite-") as path:
        original = fetch()
        for name in ("tests", "tests/unit", "tests/unit/type"):
            os.mkdir(f"{path}/{name}")
        for name in ("runtest", "tests/support", "tests/test_helper.tcl", "tests/tmp", "tests/unit/type/list-common.tcl"):
            os.symlink(f"{original}/{name}", f"{path}/{name}")
        os.symlink(source, f"{path}/tests/unit/{unit}.tcl")
        yield path


@contextlib.contextmanager
def suite_for(unit, keeps_tags=True):
    """The suite, or a copy with the unit adapted to NEED_NO_OWN_SERVER and CHANGES, and perhaps without its hash tags."""
    if keeps_tags and unit not in NEED_NO_OWN_SERVER and unit not in CHANGES:
        yield fetch()
        return
    with open(f"{fetch()}/tests/unit/{unit}.tcl") as original, tempfile.NamedTemporaryFile("w") as adapted:
        blocks = itertools.count()
        text = re.sub("external:skip", lambda tag: "external" if next(blocks) in NEED_NO_OWN_SERVER.get(unit, ()) else tag[0],
                      original.read())
        for old, new in CHANGES.get(unit, {}).items():
            assert old in text, old
            text = text.replace(old, new)
        adapted.write(text if keeps_tags else HASH_TAG.sub(r".\1.", text))
        adapted.flush()
        with suite_with(unit, adapted.name) as path:
            yield path
