#!/usr/bin/env python3
"""The console in a browser: what it shows of a healthy cluster, and of real faults.

MARTLET_TEST_PICTURES=1 writes the pictures in docs/console-*.png again.
"""
import contextlib
import itertools
import shutil
import subprocess
import threading
import time

import proxies
from disks import disks, obstacle
from harness import MARTLET, OPTIONS, ROOT, Closed, LocalCluster, RawClient, Skip, Suite, client_of, cluster, folder, wait_until

CHROMIUM = shutil.which("chromium")
PICTURES = bool(OPTIONS.get("MARTLET_TEST_PICTURES"))
WELL = "Healthy"

suite = Suite("console")


class Console:
    """The page of one node, in a browser."""

    def __init__(self, browser, node):
        self.address = f"http://127.0.0.1:{node['admin_port']}/"
        self.requests, self.faults = set(), []
        self.page = browser.new_page(viewport={"width": 1280, "height": 900})
        self.page.on("request", lambda request: self.requests.add((request.method, request.url)))
        self.page.on("pageerror", lambda error: self.faults.append(str(error)))
        self.page.goto(self.address)

    @property
    def health(self):
        return self.page.inner_text("#health")

    @property
    def problems(self):
        return self.page.inner_text("#problems")

    def wait(self, condition, what, begin=None):
        """Until the page shows something; tells how long that took."""
        begin = begin or time.monotonic()

        def is_shown():
            # The browser's own events are only taken during such calls.
            self.page.wait_for_timeout(20)
            return condition()

        wait_until(is_shown, 60, lambda: f"{what}; the page shows {self.health}: {self.problems}")
        print(f"       {what}: shown after {time.monotonic() - begin:.1f} s")

    def take_picture(self, name, width=1280, height=900, scheme="light"):
        if PICTURES:
            self.page.set_viewport_size({"width": width, "height": height})
            self.page.emulate_media(color_scheme=scheme)
            self.page.wait_for_timeout(200)
            self.page.screenshot(path=ROOT / f"docs/console-{name}.png")
            self.page.set_viewport_size({"width": 1280, "height": 900})
            self.page.emulate_media(color_scheme="light")


def write(nodes, stop):
    """A client that writes and reads, on whatever node answers."""
    for number in itertools.cycle((0, 1, 2)):
        with contextlib.suppress(OSError, Closed):
            with RawClient("127.0.0.1", nodes.nodes[number]["plain_port"], 2) as client:
                for count in range(200):
                    if stop.is_set():
                        return
                    client.run("SET", f"key:{count}", "x" * 500)
                    client.run("GET", f"key:{count}")
                    time.sleep(0.002)
        if stop.is_set():
            return


@suite.test
def healthy(nodes, browser, _disk):
    """a healthy cluster is well, and the page asks this node only, and changes nothing"""
    console = Console(browser, nodes.nodes[0])
    console.wait(lambda: console.health == WELL, WELL)
    rows = console.page.locator("#nodes tbody tr")
    console.wait(lambda: ["\tup\t" in row for row in rows.all_inner_texts()] == [True] * 3, "three nodes that are up")
    shards = console.page.locator("#shards tbody tr").all_inner_texts()
    assert len(shards) == 16 and not any("none" in row for row in shards), shards
    assert sorted(int(row.split("\t")[-1]) for row in shards) == list(range(16)), "each shard shows its database"
    console.wait(lambda: "p99" in console.page.inner_text("#writes h2"), "writes")
    assert console.page.locator("#writes .legend span").all_inner_texts() == ["━ p99", "━ p50"]
    paths = {url.removeprefix(console.address) for method, url in console.requests if method == "GET"}
    assert paths == {"", "topology", "history", "prefixes", "inventory"} and len(console.requests) == 5, console.requests
    assert not console.faults, console.faults
    # On a phone nothing is beside the screen.
    console.page.set_viewport_size({"width": 390, "height": 844})
    assert console.page.evaluate("document.documentElement.scrollWidth") == 390
    console.page.close()


def rows(console, section):
    return [row.split("\t") for row in console.page.locator(f"#{section} tbody tr").all_inner_texts()]


@suite.test
def proxy_traffic(nodes, browser, _disk):
    """a proxy is listed while it runs, and its requests are part of the throughput"""
    console = Console(browser, nodes.nodes[0])

    def mute_nodes(route):
        answer = route.fetch()
        history = answer.json()
        for node in history["nodes"]:
            node["requests"] = [0] * len(node["requests"])
        route.fulfill(response=answer, json=history)

    def is_idle():
        return console.page.locator("#requests .accent").all_inner_texts() == ["0 now"]

    console.page.route("**/history", mute_nodes)
    console.wait(is_idle, "no throughput")
    with proxies.running(nodes) as proxy, proxy.connect() as client:
        def is_shown():
            client.run("GET", "key:1")
            return not is_idle() and [(row[1], row[2], row[3] != "0") for row in rows(console, "proxies")] == [("127.0.0.1", "1", True)]

        console.wait(is_shown, "the proxy's requests")
        console.page.set_viewport_size({"width": 390, "height": 844})
        assert console.page.evaluate("document.documentElement.scrollWidth") == 390
    console.wait(lambda: console.page.is_hidden("#proxies"), "that the proxy is gone")
    assert not console.faults, console.faults
    console.page.unroute_all(behavior="wait")
    console.page.close()


@suite.test
def key_prefixes(nodes, browser, _disk):
    """the button observes database 0, and the report fits a phone"""
    console = Console(browser, nodes.nodes[0])
    console.page.evaluate("document.querySelector('#observe-seconds option').value = 1")

    def is_shown():
        if console.page.inner_text("#prefix-state").startswith(("Samples", "Failed")):
            console.page.click("#observe")
        return any(row[0].strip() == "key:*" for row in rows(console, "prefixes"))

    console.wait(is_shown, "the writer's prefix")
    console.page.set_viewport_size({"width": 390, "height": 844})
    assert console.page.evaluate("document.documentElement.scrollWidth") == 390
    assert not console.faults, console.faults
    console.page.close()


@suite.test
def daily_questions(nodes, browser, _disk):
    """queues, large keys, processes, backups and flushes are shown, with names as text, and fit a phone"""
    name = "<img src=x>" + "w" * 100
    console = Console(browser, nodes.nodes[0])

    def add_backup(route):
        answer = route.fetch()
        report = answer.json()
        report["cluster"].update(lastBackup=1_592_222_400_000, recovery={"window": 13, "retention": 86400, "shrunk": True})
        route.fulfill(response=answer, json=report)

    def shows(section, *texts):
        console.wait(lambda: all(text in console.page.text_content(f"#{section}") for text in texts), section)

    with RawClient("127.0.0.1", nodes.nodes[0]["plain_port"]) as client:
        client.run("SELECT", 3)
        client.run("RPUSH", f"queue:{name}", *["x" * 1000] * 1234)
        client.run("SADD", "queues", name)
        shows("queues", name, "Sidekiq, database 3", "1,234")
        shows("memory", f"queue:{name}")
        assert console.page.locator("img").count() == 0
        console.wait(lambda: [(row[0].strip(), row[2][0].isdigit()) for row in rows(console, "hosts")]
                     == [(f"node-{number}", True) for number in (1, 2, 3)], "sorted nodes with their versions")
        shows("nodes", "Sentinel master")
        console.page.set_viewport_size({"width": 390, "height": 844})
        assert console.page.evaluate("[...document.querySelectorAll('html, #queues, #memory')].every(e => e.scrollWidth <= e.clientWidth)")
        client.run("FLUSHDB")
    shows("flushes", "FLUSHDB of database 3 from 127.0.0.1:", "--before-flush")
    console.page.route("**/topology", add_backup)
    shows("backups", "Jun\u00a02020", "13 s of 24 h")
    assert not console.faults, console.faults
    console.page.unroute_all(behavior="wait")
    console.page.close()


@suite.test
def busy_keys(nodes, browser, _disk):
    """streams that consumers are behind with and locks that others wait for are shown, also after restarts"""
    with client_of(nodes, 1) as client:
        for number in range(30):
            client.xadd("orders", {"n": number})
            client.xadd("mails", {"n": number})
        client.xadd("orders", {"n": 30})
        client.xgroup_create("orders", "billing", 0)
        client.execute_command("STREAM.SET", "mails", "GROUP", "senders")
        (_, given), = client.xreadgroup("senders", "a", {"mails": ">"}, count=4)
        client.execute_command("XNACK", "mails", "senders", "FATAL", "IDS", 1, given[0][0])
        assert client.execute_command("LOCK.ACQUIRE", "report", "me", "PX", 600_000)
    console = Console(browser, nodes.nodes[0])

    def waits(number):
        """Somebody who asks that node for the lock."""
        waiting = RawClient("127.0.0.1", nodes.nodes[number - 1]["plain_port"])
        waiting.send("LOCK.ACQUIRE", "report", "you", "PX", 1000, "BLOCK", 600_000)
        return contextlib.closing(waiting)

    def shows_lock():
        return [row[:3] for row in rows(console, "locks")] == [["report", "1", "1"]]

    expected = [["orders", "billing", "31", "0", "0"], ["mails", "senders", "26", "3", "1"]]
    with waits(1):
        console.wait(lambda: rows(console, "streams") == expected, "streams that consumers are behind with")
        console.wait(shows_lock, "a lock that somebody waits for")
        if PICTURES:
            console.page.wait_for_timeout(100_000)
        console.take_picture("well")
    for number in (1, 2, 3):
        nodes.restart(number)
        nodes.wait_ready()
    begin = time.monotonic()
    with waits(2):
        console.wait(lambda: rows(console, "streams") == expected, "the streams after restarts", begin)
        console.wait(shows_lock, "the lock")
    with client_of(nodes, 1) as client:
        client.flushall()
    console.wait(lambda: not rows(console, "streams") + rows(console, "locks"), "that they are gone")
    console.page.close()


@suite.test
def full_disk(nodes, browser, disk):
    """a full disk is named, until there is room"""
    if disk is None:
        raise Skip("needs root and loop devices")
    console = Console(browser, nodes.nodes[0])
    console.wait(lambda: console.health == WELL, WELL)
    begin = time.monotonic()
    disk.fill()
    console.wait(lambda: "The disk of node-3 is full" in console.problems, "a full disk", begin)
    disk.free()
    console.wait(lambda: console.health == WELL, "room")
    console.page.close()


@suite.test
def full_memory(nodes, browser, _disk):
    """memory that is full is an alarm, with the setting that counts"""
    console = Console(browser, nodes.nodes[0])
    console.wait(lambda: console.health == WELL, WELL)
    with client_of(nodes, 1) as client:
        client.set("large", "x" * 200_000)
        begin = time.monotonic()
        client.config_set("maxmemory", "100kb")
        try:
            console.wait(lambda: console.health == "Critical: clients are affected", "full memory", begin)
            assert "is out of memory" in console.problems, console.problems
            assert "CONFIG SET maxmemory" in console.problems, console.problems
            table = console.page.locator("#nodes tbody tr")
            console.wait(lambda: all("B of 100 KB" in row for row in table.all_inner_texts()), "each node's memory")
        finally:
            client.config_set("maxmemory", 0)
        console.wait(lambda: console.health == WELL, "no limit")
    console.page.close()


@suite.test
def other_machines(nodes, browser, _disk):
    """a console that only its own machine reaches has no link, which would lead back to this page"""
    console = Console(browser, nodes.nodes[0])

    def move(route):
        answer = route.fetch()
        report = answer.json()
        for number, node in enumerate(report["nodes"]):
            node.update(cluster=f"db-{number}.example.org:7000", admin="127.0.0.1:7080")
        route.fulfill(response=answer, json=report)

    links = console.page.locator("#nodes a")
    console.wait(lambda: links.count() == 2, "links on one machine")
    console.page.route("**/topology", move)
    console.wait(lambda: links.count() == 0, "no links to other machines")
    console.page.unroute_all(behavior="wait")
    console.page.close()


@suite.test
def lost_nodes(nodes, browser, _disk):
    """a node that is down and a loss of most nodes are named with what to do, and remembered when they are over"""
    console = Console(browser, nodes.nodes[0])
    console.wait(lambda: console.health == WELL, WELL)
    begin = time.monotonic()
    nodes.kill(2)
    console.wait(lambda: "node-2 is unreachable" in console.problems, "a node that is down", begin)
    assert "martlet cluster replace node-2 " in console.problems
    if PICTURES:
        console.page.wait_for_timeout(10_000)
    console.take_picture("node-down", scheme="dark")
    begin = time.monotonic()
    nodes.kill(3)
    console.wait(lambda: "No key can be read or written" in console.problems, "no majority", begin)
    assert console.health == "Critical: clients are affected"
    if PICTURES:
        console.page.wait_for_timeout(10_000)
    console.take_picture("no-majority", width=390, height=844)
    nodes.restart(2)
    nodes.restart(3)
    console.wait(lambda: console.health == WELL, "the nodes are back")
    console.wait(lambda: "node-2 is unreachable" in console.page.inner_text("#past"), "what was wrong")
    begin = time.monotonic()
    nodes.kill(1)
    console.wait(lambda: console.health == "This node is unreachable", "the loss of the node that is asked", begin)
    links = console.page.locator("#problems a").evaluate_all("links => links.map(link => link.href)")
    assert sorted(links) == [f"http://127.0.0.1:{node['admin_port']}/" for node in nodes.nodes[1:]], links
    nodes.restart(1)
    console.wait(lambda: console.health == WELL, "it is back")
    assert not console.faults, console.faults
    console.page.close()


@suite.test
def moves(_nodes, browser, _disk):
    """a copy that moves is shown with how far it is, and the cluster is well meanwhile"""
    settings = ("cluster.shards=1", "cluster.shards-per-node=0", "cluster.join-delay=0s", "cluster.move-rate=1mb", "limits.entry-cache=1mb")
    with cluster(3, settings) as nodes:
        with client_of(nodes, 1) as client:
            for number in range(150):
                client.set(f"key:{number}", "x" * 200_000)
        nodes.local("add")
        subprocess.run([MARTLET, "cluster", "remove", "node-3", "--detach", "--connect", f"127.0.0.1:{nodes.nodes[0]['admin_port']}"],
                       check=True)
        console = Console(browser, nodes.nodes[0])
        wait_until(lambda: [row[:3] for row in rows(console, "moves") if row[-1].strip() != "0 %"] == [["1", "node-3", "node-4"]], 20,
                   lambda: f"the move is shown: {console.page.inner_text('body')}")
        console.wait(lambda: "done in about" in console.problems, "the estimate")
        console.wait(lambda: "node-4" in console.page.inner_text("#progress"), "the receiver's phase")
        assert console.health == WELL
        assert not console.faults, console.faults
        console.page.close()


@suite.test
def login(_nodes, browser, _disk):
    """with a password, the console needs a login, and ends it when the user is deleted"""
    with cluster(1, ["security.password=secret"]) as nodes, nodes.connect() as client:
        client.run("AUTH", "secret")
        assert client.run("ACL", "SETUSER", "viewer", "on", ">v", "+info") == b"+OK\r\n"
        address = f"127.0.0.1:{nodes.nodes[0]['admin_port']}/"
        with browser.new_context(http_credentials={"username": "viewer", "password": "wrong"}) as context:
            assert context.new_page().goto(f"http://{address}").status == 401
        with browser.new_context(http_credentials={"username": "viewer", "password": "v"}) as context:
            page = context.new_page()
            page.goto(f"http://viewer:v@{address}")
            page.wait_for_selector("#main")
            page.click("#observe")
            page.wait_for_selector("#prefix-state:has-text('lacks the permission +@admin')")
            client.run("ACL", "DELUSER", "viewer")
            page.wait_for_selector("#health:has-text('Not logged in')")
            assert page.is_hidden("#main")


def main():
    if CHROMIUM is None:
        suite.skip_all("needs chromium")
    from playwright.sync_api import sync_playwright
    with folder() as path, contextlib.ExitStack() as stack:
        reason = obstacle(path)
        nodes = LocalCluster(path / "cluster", 3, [proxies.SECRET])
        disk = None
        if reason is None:
            (disk,) = stack.enter_context(disks(path, [nodes.path / "node-3" / "data"], megabytes=1500))
        stack.callback(nodes.local, "stop", check=False)
        nodes.start()
        nodes.wait_ready()
        stop = threading.Event()
        writer = threading.Thread(target=write, args=(nodes, stop))
        writer.start()
        stack.callback(writer.join)
        stack.callback(stop.set)
        playwright = stack.enter_context(sync_playwright())
        browser = playwright.chromium.launch(
            executable_path=CHROMIUM, args=["--no-sandbox", "--disable-gpu"])
        stack.callback(browser.close)
        suite.check_all(nodes, browser, disk)
    suite.end()


if __name__ == "__main__":
    main()
