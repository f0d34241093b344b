"""The console's scripts, in Chromium and Node.js, against one node."""
import re
import shutil
import subprocess

import test_progress
from harness import admin, wait_until
from playwright.sync_api import sync_playwright
from test_progress import held_start

single = test_progress.single


def test_console_links_follow_the_tls_mode_of_the_other_node(single):
    function = re.findall(r"^function consoleOf.*?^}", admin(single.nodes[0], "/")[1].decode(), re.DOTALL | re.MULTILINE)[0]
    script = function + """
        const topology = {nodes: []}, make = () => ({}), location = {};
        for (location.protocol of ["http:", "https:"])
          for (const tls of ["off", "allowed", "required"]) console.log(consoleOf({admin: "b:1", cluster: "b:2", tls}).href);"""
    links = subprocess.run(["node", "-e", script], capture_output=True, text=True, check=True).stdout.split()
    assert links == [f"{scheme}://b:1/" for scheme in ("http", "http", "https", "http", "https", "https")]


def test_console_follows_the_start(single):
    # Until a node has loaded its users, only this password admits a browser.
    password = "0123456789abcdef"
    command = ("serve", "--config", single.path / "node-1/node.toml", f"--security.password={password}")
    with held_start(single, *command) as (_, hold), sync_playwright() as playwright:
        page = playwright.chromium.launch(executable_path=shutil.which("chromium")).new_page(http_credentials={"username": "default", "password": password})
        page.goto(f"http://127.0.0.1:{single.nodes[0]['admin_port']}/")
        wait_until(lambda: "reading the WAL" in page.inner_text("#problems"), 10, "the console shows the phase")
        assert page.inner_text("#health") == "This node is starting" and not page.is_visible("#main")
        hold.unlink()
        wait_until(lambda: page.is_visible("#nodes"), 30, "the console shows the cluster")
