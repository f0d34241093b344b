// swift-format-ignore-file
// After editing the script or the style, run tools/console to update their hashes.

/// The console, as `GET /` answers it.
enum ConsolePage {
    /// Forbids other origins, and any script or style but the page's own.
    static let securityPolicy =
        "default-src 'none'; connect-src 'self'; img-src data:; script-src 'sha256-p2uk6XW+nvB1U2G9Vm9pbQhbxeZ3jBo4YI2G4RfdKzE='; style-src 'sha256-o27I69cKeTeoL46LlAatWQC09mbWKzFEV/gbSgRbMLA='; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

    static let text = #"""
<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Martlet</title>
<link rel="icon" href="data:,">
<style>
:root {
  color-scheme: light dark;
  --back: #f6f7f8; --card: #fff; --text: #1a1d21; --faint: #626a73; --line: #dfe3e7;
  --good: #1d7a46; --warning: #955800; --critical: #b3261e; --accent: #2b62c9;
  --warning-back: #fff6e5; --critical-back: #fdeceb;
}
@media (prefers-color-scheme: dark) {
  :root {
    --back: #14171a; --card: #1c2024; --text: #e4e7ea; --faint: #9aa3ac; --line: #30363c;
    --good: #63c78d; --warning: #e8b04f; --critical: #ff8a80; --accent: #82aaff;
    --warning-back: #2c2415; --critical-back: #361c1b;
  }
}
* { box-sizing: border-box; }
body {
  margin: 0 auto; padding: 16px; max-width: 1240px; background: var(--back); color: var(--text);
  font: 14px/1.45 system-ui, sans-serif; font-variant-numeric: tabular-nums;
}
h1 { margin: 0; font-size: 26px; line-height: 1.2; }
h2 { margin: 0 0 8px; font-size: 14px; }
h2 span { font-weight: normal; }
p { margin: 0; }
a { color: var(--accent); text-decoration: none; }
a:hover { text-decoration: underline; }
code { font: 13px/1.5 ui-monospace, monospace; overflow-wrap: anywhere; }
.faint { color: var(--faint); }
.good { color: var(--good); }
.accent { color: var(--accent); }
.warning { color: var(--warning); }
.critical { color: var(--critical); }
main { display: grid; gap: 12px; margin-top: 14px; grid-template-columns: repeat(2, minmax(0, 1fr)); }
main[hidden] { display: none; }
section { background: var(--card); border: 1px solid var(--line); border-radius: 6px; padding: 12px 14px; }
.full { grid-column: 1 / -1; }
.stack { display: grid; grid-template-columns: minmax(0, 1fr); gap: 12px; align-content: start; }
.problem { margin-top: 10px; padding: 10px 14px; border-left: 4px solid var(--line); background: var(--card); }
.problem strong { font-size: 16px; }
.problem.warning, .problem.critical { color: var(--text); }
.problem.warning { border-color: var(--warning); background: var(--warning-back); }
.problem.critical { border-color: var(--critical); background: var(--critical-back); }
table { width: 100%; border-collapse: collapse; }
th { color: var(--faint); font-weight: normal; text-align: left; vertical-align: bottom; }
th, td { padding: 4px 14px 4px 0; border-bottom: 1px solid var(--line); }
td { vertical-align: top; }
tr:last-child td { border-bottom: 0; }
th:last-child, td:last-child { padding-right: 0; }
.number { width: 1%; text-align: right; white-space: nowrap; }
.name { white-space: nowrap; }
#nodes th.number { width: auto; white-space: normal; }
.key { overflow-wrap: anywhere; }
.chart svg { display: block; width: 100%; height: 80px; border: solid var(--line); border-width: 1px 0; }
progress { width: 60%; max-width: 240px; margin-right: 8px; accent-color: var(--accent); }
button, select { font: inherit; padding: 4px 10px; }
.controls { display: flex; flex-wrap: wrap; align-items: center; gap: 8px; }
#prefix-report > * { margin-top: 10px; }
#prefix-report p { overflow-wrap: anywhere; }
#prefix-report .key { width: 34%; }
.name div { white-space: normal; }
th.key { overflow-wrap: normal; }
#memory .columns { display: grid; gap: 8px 28px; grid-template-columns: repeat(2, minmax(0, 1fr)); align-items: start; margin: 4px 0 10px; }
summary { cursor: pointer; padding: 2px 0; }
#hosts .number, #queues .number { width: auto; }
.narrow { display: none; }
.axis { display: flex; justify-content: space-between; font-size: 12px; }
.legend { display: flex; gap: 12px; }
@media (max-width: 800px) {
  body { padding: 12px; }
  h1 { font-size: 22px; }
  main, #memory .columns { grid-template-columns: minmax(0, 1fr); }
  .wide { display: none; }
  .narrow { display: block; }
  #prefix-report .key { width: auto; }
  th, td { padding-right: 8px; }
  th.number, #nodes .number { white-space: normal; }
  section { overflow-x: auto; }
  #queues .key { width: 48%; }
  #slow .key { width: 60%; }
}
</style>
</head>
<body>
<header>
  <h1 id="health" role="status">Connecting …</h1>
  <p id="cluster" class="faint"></p>
  <div id="problems"></div>
</header>
<main id="main" hidden>
  <section id="requests"></section>
  <section id="writes"></section>
  <section id="nodes" class="full"></section>
  <section id="hosts" class="full"></section>
  <section id="proxies" class="full" hidden></section>
  <section id="progress" class="full" hidden></section>
  <section id="moves" class="full" hidden></section>
  <section id="queues" class="full"></section>
  <section id="memory" class="full"></section>
  <section id="backups"></section>
  <section id="flushes"></section>
  <section id="prefixes" class="full">
    <h2>Database 0: requests by key prefix</h2>
    <div class="controls">
      <button id="observe">Observe</button>
      <select id="observe-seconds" aria-label="Duration">
        <option value="10">for 10 s</option><option value="60">for 1 min</option><option value="600">for 10 min</option>
      </select>
      <span id="prefix-state" class="faint" aria-live="polite"></span>
    </div>
    <div id="prefix-report"></div>
  </section>
  <section id="shards"></section>
  <div class="stack">
    <section id="past"></section>
    <section id="streams"></section>
    <section id="locks"></section>
  </div>
  <section id="top-users"></section>
  <section id="top-addresses"></section>
  <section id="hot-keys" class="full"></section>
  <section id="slow" class="full"></section>
</main>
<script>
"use strict";
// Shows what GET /topology, /history and /inventory answer. On request, it observes key prefixes. It changes nothing.

let topology = null;
let recent = null;
// Null while there is no current measurement.
let inventory = null;
// When the node answered last, and since when it hasn't.
let silentSince = null;
// Why the node refuses this login. The page then stops asking, because each request would open the browser's login dialog.
let refusal = null;

// MARK: Words

const count = (number, noun) => `${format(number)} ${noun}${number === 1 ? "" : "s"}`;
const format = number => Math.round(number).toLocaleString("en");
const byName = new Intl.Collator("en", { numeric: true }).compare;

// In the browser's time zone. It can wrap only after the date.
function clock(milliseconds) {
  const time = new Date(milliseconds);
  const date = time.toLocaleDateString("en-GB", { day: "numeric", month: "short", year: "numeric" });
  return [date, time.toLocaleTimeString("en-GB", { timeZoneName: "short" })].map(part => part.replaceAll(" ", "\u00a0")).join(" ");
}

function duration(microseconds) {
  if (microseconds < 1000) return `${microseconds} µs`;
  if (microseconds < 9950) return `${(microseconds / 1000).toFixed(1)} ms`;
  if (microseconds < 999500) return `${format(microseconds / 1000)} ms`;
  return span(microseconds / 1000);
}

function span(milliseconds) {
  const seconds = milliseconds / 1000;
  if (seconds < 9.95) return `${seconds.toFixed(1)} s`;
  if (seconds < 120) return `${format(seconds)} s`;
  if (seconds >= 172800) return `${format(seconds / 86400)} days`;
  return seconds < 7200 ? `${format(seconds / 60)} min` : `${format(seconds / 3600)} h`;
}

// In powers of 1024, as in the settings and the log.
function size(bytes) {
  const steps = ["KB", "MB", "GB", "TB"];
  let value = bytes / 1024;
  while (value >= 1024 && steps.length > 1) {
    value /= 1024;
    steps.shift();
  }
  return `${value < 10 ? value.toFixed(1) : format(value)} ${steps[0]}`;
}

const STATES = {
  alive: ["up", "good"], slow: ["slow", "warning"], suspect: ["unreachable", "critical"],
  dead: ["unreachable", "critical"], left: ["stopped", "warning"], unknown: ["never seen", "critical"],
};

// MARK: Elements

// Texts are never read as HTML.
function make(tag, classes, ...children) {
  const element = document.createElement(tag);
  if (classes) element.className = classes;
  element.append(...children.filter(child => child !== null));
  return element;
}

const shown = {};

// Elements are only made when what they show has changed: else nobody could select a text in them.
function show(id, value, build) {
  const text = JSON.stringify(value);
  if (shown[id] === text) return;
  shown[id] = text;
  document.getElementById(id).replaceChildren(...build(value));
}

// Each column has a title and classes, each cell a text or an element.
function table(columns, rows) {
  const row = (tag, cells) => make("tr", "", ...cells.map((cell, index) => make(tag, columns[index][1], cell)));
  return make("table", "", make("thead", "", row("th", columns.map(column => column[0]))),
              make("tbody", "", ...rows.map(cells => row("td", cells))));
}

// The port never wraps.
function address(text) {
  const [, host, port] = text.match(/^(.*?)(:\d+)?$/s);
  return make("span", "", make("span", "key", host), port ? make("span", "name", port) : null);
}

// Commands stand at the end of an advice, behind a colon.
function advice(text) {
  const [, before, command] = text.match(/^(.*?)(martlet (?:cluster |spread --).*)?$/s);
  return make("p", "", before, command ? make("code", "", command) : null);
}

function nodeName(id) {
  const node = topology.nodes.find(node => node.id === id);
  return node ? node.name ?? node.cluster : id;
}

const isPresent = id => ["alive", "slow"].includes(topology.nodes.find(node => node.id === id)?.state);

// MARK: What is wrong

function showHealth() {
  const problems = topology.problems ?? [];
  const worst = problems[0]?.severity;
  const [text, color] = silentSince
    ? ["This node is unreachable", "critical"]
    : topology.starting ? ["This node is starting", "warning"]
    : worst === "critical" ? ["Critical: clients are affected", "critical"]
    : worst === "warning" ? ["Degraded: clients are still served", "warning"]
    : ["Healthy", "good"];
  const title = document.getElementById("health");
  if (title.textContent !== text) title.textContent = text;
  title.className = color;
  document.title = `${text} – ${topology.cluster.name}`;
  const { name, replicas } = topology.cluster;
  document.getElementById("cluster").textContent = topology.starting ? `Cluster ${name}, node ${nodeName(topology.node)}.` :
    `Cluster ${name}: ${count(topology.nodes.length, "node")}, ${count(topology.shards.length, "shard")}, ` +
    `${count(replicas, "replica")} each. Reported by ${nodeName(topology.node)}` +
    (silentSince ? `, at ${clock(silentSince)}.` : ".");
  show("problems", [silentSince, problems, topology.hints, topology.spread], () => [
    ...(silentSince ? [silence()] : []),
    ...problems.map(problem => make(
      "div", `problem ${problem.severity}`,
      make("strong", "", problem.what), " ",
      problem.since ? make("span", "faint", `since ${clock(problem.since)}`) : null,
      problem.advice ? advice(problem.advice) : null)),
    ...(topology.hints ?? []).map(hint => make("div", "problem", make("strong", "", hint.what), advice(hint.advice))),
    ...(topology.spread?.percent === undefined ? [] : [make(
      "div", "problem", make("strong", "", `Moving keys of database 0: ${topology.spread.percent} % done`),
      advice("Details: martlet spread"))]),
  ]);
}

// The node that this page asks is gone: others can tell more.
function silence() {
  const others = topology.nodes.filter(node => node.id !== topology.node);
  const links = others.flatMap(node => [" ", consoleOf(node)]);
  return make(
    "div", "problem critical", make("strong", "", `${nodeName(topology.node)} is not responding`), " ",
    make("span", "faint", `since ${clock(silentSince)}`),
    make("p", "", "The data below is stale. Check that the node is running",
         ...(others.length ? [", or open another node's console:", ...links] : ["."])));
}

// A console on another machine can't be linked to while it listens on that machine only.
function consoleOf(node) {
  const isLocal = address => /^(127\.|localhost:|\[::1\])/.test(address);
  const own = topology.nodes.find(node => node.id === topology.node);
  const name = node.name ?? node.cluster;
  if (node.admin === own?.admin || (isLocal(node.admin) && !isLocal(node.cluster))) {
    const text = make("span", "", name);
    text.title = `Its console listens on loopback only: ${node.admin}`;
    return text;
  }
  const link = make("a", "", name);
  const needsTLS = node.tls === "required" && !isLocal(node.admin);
  const keepsTLS = location.protocol === "https:" && node.tls !== "off";
  link.href = `${needsTLS || keepsTLS ? "https" : "http"}://${node.admin}/`;
  return link;
}

// MARK: Nodes and shards

function showNodes() {
  const rows = topology.nodes.map(node => {
    const copies = topology.shards.filter(shard => shard.replicas.some(replica => replica.node === node.id));
    const lags = copies.map(shard => shard.replicas.find(replica => replica.node === node.id).lag ?? 0);
    const [state, color] = STATES[node.state] ?? [node.state, ""];
    const disk = { full: "disk full", hung: "disk stalled" }[node.disk];
    const { requests, long, free, hits, misses, evictions } = node.activity ?? {};
    return [
      make("span", "", node.id === topology.node ? nodeName(node.id) : consoleOf(node),
           node.id === topology.cluster.sentinelMaster ? make("div", "faint", "Sentinel master") : null),
      make("span", disk ? "critical" : color, disk ?? state),
      format(topology.shards.filter(shard => shard.leader === node.id).length), format(copies.length),
      requests === undefined ? "–" : format(requests), long ? duration(long) : "–",
      color === "critical" ? "–" : format(Math.max(0, ...lags)), memory(node),
      evictions === undefined ? "–" : format(evictions),
      hits || misses ? `${(100 * hits / (hits + misses)).toFixed(1)} %` : "–", free === undefined ? "–" : size(free),
    ];
  });
  show("nodes", rows.map(row => row.map(cell => cell.outerHTML ?? cell)), () => [
    make("h2", "", "Nodes"),
    table([["Node", "name"], ["State", ""], ["Shards led", "number"], ["Replicas", "number wide"],
           ["Requests/s", "number"], ["Write p99", "number wide"],
           ["Lag (entries)", "number wide"], ["Memory", "number"], ["Evictions/s", "number wide"],
           ["Hit ratio", "number wide"], ["Disk free", "number wide"]], rows),
  ]);
}

// The version, uptime, CPU usage and connections of a node or proxy.
function processCells(id) {
  const process = inventory?.processes.find(process => process.id === id);
  return process ? [process.version, span(process.uptime * 1000), `${Math.max(...process.cpu)} %`, format(process.clients)]
    : ["–", "–", "–", "–"];
}

function showHosts() {
  const rows = topology.nodes.map(node => {
    const [version, uptime, cpu, clients] = processCells(node.id);
    const left = node.certificateUntil * 1000 - Date.now();
    const certificate = node.certificateUntil === undefined ? ["", node.tls === "off" ? "no TLS" : "–"]
      : left <= 0 ? ["critical", "expired"] : ["", `expires in ${span(left)}`];
    return { name: nodeName(node.id), zone: node.zone, version: node.level < 15 ? "before 0.4.0" : version,
             uptime, cpu, clients, certificate, hasCertificate: node.certificateUntil !== undefined };
  });
  show("hosts", rows, () => [
    make("h2", "", "Processes"),
    table([["Node", ""], ["Zone", "wide"], ["Version", ""], ["Certificate", "wide"], ["Uptime", "number"],
           ["CPU, busiest event loop", "number"], ["Clients", "number"]],
          rows.map(({ name, zone, version, uptime, cpu, clients, certificate: [color, text], hasCertificate }) => [
            make("span", "", make("span", "name", name), zone ? make("div", "narrow faint", zone) : null,
                 hasCertificate ? make("div", `narrow faint ${color}`, `certificate ${text}`) : null),
            zone ?? "–", version, make("span", color, text), uptime, cpu, clients])),
  ]);
}

// The ten busiest, and one row for the rest.
function showProxies() {
  const proxies = topology.proxies ?? [], rest = proxies.slice(10);
  const row = (name, host, group) => [name, host, ...["clients", "requests", "failures"].map(
    field => format(group.reduce((total, proxy) => total + proxy[field], 0))), ...processCells(name).slice(0, 3)];
  const rows = proxies.slice(0, 10).map(proxy => row(proxy.id, proxy.host, [proxy]));
  if (rest.length) rows.push(row(`${format(rest.length)} more`, "–", rest));
  document.getElementById("proxies").hidden = !rows.length;
  show("proxies", rows, () => [
    make("h2", "", "Proxies"),
    table([["Proxy", "name wide"], ["Host", "key"], ["Clients", "number"], ["Requests/s", "number"],
           ["Failures/s", "number wide"], ["Version", "number"], ["Uptime", "number wide"], ["CPU", "number wide"]], rows),
  ]);
}

function memory({ memory }) {
  if (!memory) return "–";
  if (!memory.limit) return size(memory.used);
  // A full cache is well while it can evict.
  const share = Math.min(memory.used, memory.limit - (memory.obtainable ?? 0)) / memory.limit;
  return make("span", share >= 1 ? "critical" : share >= 0.9 ? "warning" : "",
              `${size(memory.used)} of ${size(memory.limit)}`);
}

function showProgress() {
  const nodes = topology.nodes.filter(node => node.progress).map(node => [nodeName(node.id), node.progress]);
  document.getElementById("progress").hidden = !nodes.length;
  show("progress", nodes, () => [
    make("h2", "", "Catching up"),
    table([["Node", "name"], ["Phase", ""], ["Progress", ""]],
          nodes.map(([name, { text, percent }]) => [name, text, Object.assign(make("progress"), { max: 100, value: percent })])),
  ]);
}

function showMoves() {
  document.getElementById("moves").hidden = !topology.moving?.copies.length;
  show("moves", topology.moving?.copies ?? [], copies => [
    make("h2", "", "Rebalancing"),
    table([["Shard", "number"], ["From", "name"], ["To", "name"], ["Size", "number"], ["Copied", ""]],
          copies.map(({ shard, from, to, bytes, percent }) => [
            format(shard), from ? nodeName(from) : "–", nodeName(to), size(bytes),
            make("span", "", Object.assign(make("progress"), { max: 100, value: percent }), `${percent} %`)])),
  ]);
}

const isPeriodic = database => topology?.cluster.periodicDatabases?.includes(`${database ?? "sharded"}`);

function showShards() {
  const rows = topology.shards.map(shard => {
    const others = shard.replicas.filter(replica => replica.node !== shard.leader)
      .sort((left, right) => byName(nodeName(left.node), nodeName(right.node)));
    const here = others.filter(replica => isPresent(replica.node));
    const names = here.map(({ node, lag }) => nodeName(node) + (lag > 1000 ? ` (${format(lag)} entries behind)` : ""));
    const silent = others.filter(replica => !here.includes(replica)).map(replica => nodeName(replica.node));
    if (silent.length) names.push(`unreachable: ${silent.join(", ")}`);
    return [format(shard.id), isPresent(shard.leader) ? nodeName(shard.leader) : make("span", "critical", "none"),
            names.join(", "), format(shard.keys),
            shard.databases?.map(database => database + (isPeriodic(database) ? " (periodic)" : "")).join(", ") || "–"];
  });
  show("shards", rows.map(row => row.map(cell => cell.textContent ?? cell)), () => [
    make("h2", "", "Shards"),
    table([["Shard", "number"], ["Leader", "name"], ["Followers", "key"], ["Keys", "number"], ["Databases", "wide"]], rows),
  ]);
}

// MARK: Streams and locks

const keyName = ({ key, database }) =>
  make("code", "", (key ?? "a sharded stream") + (database ? ` (database ${database})` : ""));

function showBusyKeys() {
  show("streams", topology.streams ?? [], streams => [
    make("h2", "", "Stream backlog"),
    streams.length
      ? table([["Stream", "key"], ["Consumer group", "key"], ["Lag", "number"], ["Pending", "number"],
               ["Dead letters", "number"]],
              streams.map(stream => [
                keyName(stream), stream.group, format(stream.lag), format(stream.pending),
                stream.dead ? make("span", "warning", format(stream.dead)) : "0"]))
      : make("p", "faint", "No consumer group is lagging."),
  ]);
  show("locks", topology.locks ?? [], locks => [
    make("h2", "", "Held locks"),
    locks.length
      ? table([["Lock", "key"], ["Holders", "number"], ["Waiters", "number"], ["Expires", ""]],
              locks.map(lock => [
                keyName(lock), format(lock.holders),
                lock.waiting ? make("span", "warning", format(lock.waiting)) : "0", clock(lock.until)]))
      : make("p", "faint", "None."),
  ]);
}

// MARK: Top clients and hot keys

function showTopLoad() {
  const showClients = (id, title, column, all) => show(id, all ?? [], clients => [
    make("h2", "", title),
    clients.length
      ? table([[column, "key"], ["Connections", "number"], ["Buffers", "number"], ["Requests/s", "number"]],
              clients.map(client => [
                client.name, format(client.connections), size(client.buffers), format(client.requests)]))
      : make("p", "faint", "No clients."),
  ]);
  showClients("top-users", "Top users", "User", topology.top?.users);
  showClients("top-addresses", "Top client addresses", "Address", topology.top?.addresses);
  show("hot-keys", topology.top?.keys ?? [], keys => [
    make("h2", "", "Hot keys"),
    keys.length
      ? table([["Key", "key"], ["Requests/s", "number"]], keys.map(key => [keyName(key), format(key.requests)]))
      : make("p", "faint", "None."),
  ]);
}

// MARK: Job queues, memory and recovery

const databaseName = database => database === undefined ? "sharded keyspace" : `database ${database}`;
const note = text => make("p", "faint", text);
const JOB_STATES = ["active", "scheduled", "retrying", "failed"];

function queueRow({ library, name, database, jobs, trend, change, seconds, group, fair, captures, paused, missed }) {
  const number = state => jobs?.[state] === undefined ? "–" : format(jobs[state]);
  const others = JOB_STATES.filter(state => jobs?.[state]).map(state => `${number(state)} ${state}`);
  const place = `${library}, ${databaseName(database)}`;
  const options = [group && `group ${group}`, fair && `fair by ${fair}`, captures !== undefined && `captures ${captures}*`].filter(Boolean);
  const alarms = [paused && "paused", missed && `${format(missed)} missed`].filter(Boolean);
  const movement = !jobs ? make("span", "warning", "no answer")
    : jobs.waiting === undefined ? "–"
    : !trend || trend === "steady" && !change ? make("span", "faint", trend ?? "measuring")
    : make("span", { growing: "warning", shrinking: "good", steady: "faint" }[trend], `${trend} `,
           make("span", "name", `${change > 0 ? "+" : ""}${format(change)} in ${seconds} s`));
  return [
    make("span", "", name === undefined ? make("span", "faint", "all queues") : make("code", "", name),
         make("div", "faint", options.join(", ")), make("div", "warning", alarms.join(", ")),
         make("div", "narrow faint", place), make("div", "narrow faint", others.join(", "))),
    place, number("waiting"), movement, ...JOB_STATES.map(number),
  ];
}

function showQueues() {
  const isListed = (queue, rank) => rank < 50 || queue.name === undefined;
  const isScanning = inventory?.databases.some(database => database.percent < 100);
  show("queues", [inventory?.queues, inventory?.moreQueues, isScanning], ([queues, hasMore]) => [
    make("h2", "", "Job queues"),
    hasMore && make("p", "warning", "There are too many queues to measure them all."),
    queues?.length && table(
      [["Queue", "key"], ["Library", "wide"], ["Waiting", "number"], ["Trend", ""], ["Active", "number wide"],
       ["Scheduled", "number wide"], ["Retrying", "number wide"], ["Failed", "number wide"]], queues.filter(isListed).map(queueRow)),
    queues && !queues.every(isListed) && note("These are the 50 longest. /inventory lists all."),
    !queues ? note("Measuring …") : isScanning ? note("Still scanning for streams, and for queues of Celery and BullMQ …")
      : !queues.length && note("No work queue or capture stream, and none with the default key names of Sidekiq, Celery, RQ or BullMQ."),
  ].filter(Boolean));
}

// Whether the user has expanded or collapsed a database.
const isExpanded = new Map();

function databaseMemory({ database, keys, bytes, percent, at, prefixes, largest }, rank) {
  const sum = (rows, field) => rows.reduce((total, row) => total + row[field], 0);
  const row = (name, group) => [name, format(sum(group, "keys")), size(sum(group, "bytes")),
                                `${format(100 * sum(group, "bytes") / sum(prefixes, "bytes"))} %`];
  const rows = prefixes.slice(0, 10).map(prefix => row(make("code", "", prefix.prefix), [prefix]));
  if (prefixes.length > 10) rows.push(row(`${prefixes.length - 10} more`, prefixes.slice(10)));
  const durability = isPeriodic(database) ? ", periodic durability" : "";
  const summary = make("summary", "", make("strong", "", databaseName(database)), `: ${count(keys, "key")}, ${size(bytes)}${durability}`);
  const details = make(
    "details", "", summary,
    note(percent < 100 ? `Estimated from the ${percent} % scanned so far.` : `Estimated from the scan of ${clock(at)}.`),
    make("div", "columns",
         table([["Prefix", "key"], ["Keys", "number"], ["Memory", "number"], ["Share", "number wide"]], rows),
         largest.length
           ? table([["Largest keys", "key"], ["Type", "number"], ["Memory", "number"]],
                   largest.map(({ key, type, bytes }) => [make("code", "", key), type, size(bytes)]))
           : note("No key of 10 KB or more was found.")));
  details.open = isExpanded.get(database) ?? rank === 0;
  summary.addEventListener("click", () => isExpanded.set(database, !details.open));
  return details;
}

function showMemory() {
  show("memory", inventory?.databases ?? null, databases => [
    make("h2", "", "Memory"),
    ...(databases?.length ? [...databases].sort((left, right) => right.bytes - left.bytes).map(databaseMemory)
      : [note(databases ? "No leader reports any keys." : "Measuring …")]),
  ]);
}

function showRecovery() {
  const { lastBackup, recovery } = topology.cluster;
  const lines = [
    ["Last backup", "", lastBackup ? `${span(Math.max(0, Date.now() - lastBackup))} ago, ${clock(lastBackup)}` : "none recorded"],
    ["Recovery window", recovery?.shrunk ? "warning" : "", recovery
      ? `${span(recovery.window * 1000)} of ${span(recovery.retention * 1000)}${recovery.shrunk ? ": history was dropped early" : ""}`
      : "none (see journal.retention)"],
  ];
  show("backups", lines, () => [
    make("h2", "", "Backups"),
    ...lines.map(([title, color, text]) => make("p", color, make("span", "faint", `${title}: `), text)),
  ]);
  show("flushes", inventory?.flushes.slice(0, 5) ?? null, flushes => [
    make("h2", "", "Recent flushes"),
    flushes?.length
      ? table([["Requested", ""], ["Flush and recovery point", ""]], flushes.map(({ at, what, client, point }) => [
          clock(at),
          make("div", "", what, ...(client ? [" from ", address(client)] : []),
               make("div", "faint", make("code", "", `--before-flush ${point}`)))]))
      : note(flushes ? "None since the running nodes and proxies started." : "Measuring …"),
  ]);
}

// MARK: Key prefixes

function prefixReport(report) {
  const rate = requests => requests && requests < report.seconds ? "<1" : format(requests / report.seconds);
  const verdict = (row, classes) => make(
    "div", classes, make("strong", { spread: "good", keep: "accent" }[row.advice] ?? "faint", row.advice), `: ${row.reason}`);
  return [
    make("p", "", `Last observation: ${count(report.keys, "key")}, ${size(report.bytes)}, ` +
                  `${rate(report.requests)} requests/s over ${span(report.seconds * 1000)}.`),
    report.prefixes.length && table(
      [["Prefix", "key"], ["Keys", "number wide"], ["Memory", "number"], ["Requests/s", "number"], ["Advice", "wide"]],
      report.prefixes.map(row => [
        make("div", "", make("code", "", row.prefix), verdict(row, "narrow")),
        format(row.keys), size(row.bytes), rate(row.requests), verdict(row, "")])),
    report.groups.length && table(
      [["Used together", "key"], ["Times", "number"], ["In", ""]],
      report.groups.map(group => [
        make("code", "", group.prefixes.join(", ")), format(group.count),
        group.via + (group.atomic ? "" : " (shard by shard)")])),
    report.command && make("p", "", "To follow the advice while clients keep working: ", make("code", "", report.command)),
    ...report.notes.map(note => make("p", "faint", note)),
  ].filter(Boolean);
}

let prefixTimer = null;

// Starts an observation if given its duration, and follows the running one to its end.
async function followPrefixes(seconds) {
  const state = document.getElementById("prefix-state");
  try {
    if (seconds) {
      const answer = await fetch(url("prefixes"), {
        method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ seconds }),
        signal: AbortSignal.timeout(10000) });
      if (!answer.ok) throw new Error((await answer.json()).error);
    }
    const { secondsLeft, report, error } = await ask("prefixes");
    state.textContent = secondsLeft !== undefined ? `Observing, ${secondsLeft} s left …`
      : error ?? "Samples keys and requests to show which keys could move.";
    show("prefix-report", report ?? null, () => report ? prefixReport(report) : []);
    if (secondsLeft === undefined) return;
  } catch (error) {
    state.textContent = `Failed: ${error.message}`;
    if (seconds || refusal) return;
  }
  clearTimeout(prefixTimer);
  prefixTimer = setTimeout(() => followPrefixes(), 1000);
}

document.getElementById("observe").addEventListener(
  "click", () => followPrefixes(Number(document.getElementById("observe-seconds").value)));

// MARK: The last ten minutes

function draw(lines, marks, ceiling) {
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  const length = lines[0].values.length;
  svg.setAttribute("viewBox", `0 0 ${length} 100`);
  svg.setAttribute("preserveAspectRatio", "none");
  const add = (tag, attributes) => {
    const shape = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) shape.setAttribute(name, value);
    svg.append(shape);
  };
  for (const { from, until, color } of marks)
    add("rect", { x: from, width: Math.max(until - from, 0.7), y: 0, height: 100, fill: color, opacity: 0.15 });
  for (const { values, color, isFilled } of lines) {
    const y = value => (98 - 95 * value / ceiling).toFixed(1);
    let path = "", area = "", start = null;
    values.forEach((value, index) => {
      if (value === null) return;
      const isFirst = index === 0 || values[index - 1] === null;
      if (isFirst) start = index;
      path += `${isFirst ? "M" : "L"}${index} ${y(value)}H${index + 1}`;
      area += `${isFirst ? `M${start} 100V` : "V"}${y(value)}H${index + 1}`;
      if (index + 1 === length || values[index + 1] === null) area += `V100H${start}Z`;
    });
    if (isFilled) add("path", { d: area, fill: color, opacity: 0.15 });
    add("path", { d: path, fill: "none", stroke: color, "stroke-width": 1.5, "vector-effect": "non-scaling-stroke" });
  }
  return svg;
}

// A minute, two, five or ten: as far back as anything is known.
function shownLength() {
  const known = Math.max(0, ...recent.nodes.map(node => {
    const first = node.requests.findIndex(value => value !== null);
    return first < 0 ? 0 : node.requests.length - first;
  }));
  return [1, 2, 5, 10].map(minutes => minutes * 60000 / recent.milliseconds).find(length => length >= known);
}

// What is said of now has the colors of the lines.
function chart(title, now, lines, top) {
  const length = shownLength();
  lines = lines.map(line => ({ ...line, values: line.values.slice(-length) }));
  const end = Date.now();
  const place = time => length + (time - end) / recent.milliseconds;
  const marks = [];
  for (const { from, until, severity } of recent.problems) {
    const mark = { from: Math.max(0, place(from)), until: place(until ?? end), color: `var(--${severity})` };
    // One color for each moment, though several things were wrong.
    if (severity === "note" || mark.until <= 0) continue;
    const last = marks.at(-1);
    if (!last || mark.from > last.until) marks.push(mark);
    else Object.assign(last, { until: Math.max(last.until, mark.until),
                               color: severity === "critical" ? mark.color : last.color });
  }
  const ceiling = Math.max(1, ...lines.flatMap(line => line.values));
  const seconds = length * recent.milliseconds / 1000;
  const ago = seconds => seconds < 120 ? `${seconds} s ago` : `${seconds / 60} min ago`;
  return [
    make("h2", "", `${title} `, make("span", "faint", ...now)),
    make("div", "axis faint", make("span", "", `max ${top(ceiling)}`),
         make("span", "legend", ...lines.filter(line => line.name).map(line => make("span", line.style, `━ ${line.name}`)))),
    make("div", "chart", draw(lines, marks, ceiling)),
    make("div", "axis faint", make("span", "", ago(seconds)), make("span", "", ago(seconds / 2)),
         make("span", "", "now")),
  ];
}

// One list of the nodes' and the proxies' lists; null where nothing was heard of any.
function join(name, combine) {
  const lists = [...recent.nodes, recent.proxies].map(source => source?.[name]).filter(Boolean);
  return (lists[0] ?? [null]).map((_, index) => {
    const known = lists.map(list => list[index]).filter(value => value !== null);
    return known.length ? combine(known) : null;
  });
}

function showHistory() {
  const sum = values => values.reduce((total, value) => total + value, 0);
  const requests = join("requests", sum), failures = join("failures", sum);
  const typical = join("typical", values => Math.max(...values)), long = join("long", values => Math.max(...values));
  show("requests", [requests, failures, recent.problems], () => chart(
    "Throughput (requests/s)",
    [make("span", "accent", `${format(requests.at(-1) ?? 0)} now`),
     ...(failures.at(-1) ? [", ", make("span", "critical", `${format(failures.at(-1))} failed`)] : [])],
    [{ values: requests, color: "var(--accent)", isFilled: true },
     { values: failures.map(value => value || null), color: "var(--critical)", isFilled: true }],
    ceiling => format(ceiling)));
  show("writes", [typical, long, recent.problems], () => chart(
    "Write latency", long.at(-1)
      ? [make("span", "good", `p50 ${duration(typical.at(-1))}`), ", ",
         make("span", "accent", `p99 ${duration(long.at(-1))}`)]
      : ["no writes now"],
    [{ values: long.map(value => value || null), color: "var(--accent)", isFilled: true, name: "p99", style: "accent" },
     { values: typical.map(value => value || null), color: "var(--good)", name: "p50", style: "good" }],
    ceiling => duration(ceiling)));
  const past = recent.problems.filter(problem => problem.until).reverse().slice(0, 20);
  show("past", past, () => [
    make("h2", "", "Resolved problems"),
    past.length ? table([["Started", ""], ["Duration", "number"], ["Problem", "key"]],
                        past.map(({ from, until, what }) => [clock(from), span(until - from), what]))
      : make("p", "faint", "None since this node started."),
  ]);
  show("slow", recent.slow, () => [
    make("h2", "", "Slow commands (last 10 minutes)"),
    recent.slow.length
      ? table([["Duration", "number"], ["Command", "key"], ["Time", ""], ["Node", "name wide"], ["Client", "name wide"]],
              recent.slow.map(slow => [
                duration(slow.microseconds),
                make("code", "", slow.command + (slow.key === undefined ? "" : ` ${slow.key}`)),
                clock(slow.at * 1000), nodeName(slow.node), slow.client ?? "–"]))
      : make("p", "faint", "None. CONFIG SET slowlog-log-slower-than sets the threshold."),
  ]);
}

// MARK: Asking

// A relative URL would inherit credentials from the page's address, and fetch rejects those.
const url = path => new URL(path, location.origin + location.pathname);

async function ask(path) {
  const answer = await fetch(url(path), { cache: "no-store", signal: AbortSignal.timeout(2000) });
  if (answer.ok) return answer.json();
  const { error } = await answer.json();
  if (answer.status === 401 || answer.status === 403) refusal = error;
  throw new Error(error, { cause: answer.status });
}

function showRefusal(title, ...reason) {
  document.title = document.getElementById("health").textContent = title;
  document.getElementById("health").className = "warning";
  document.getElementById("main").hidden = true;
  document.getElementById("cluster").textContent = "";
  show("problems", title, () => [make("div", "problem warning", ...reason)]);
}

// The cluster scans its keys only while this asks, so a hidden page doesn't.
async function followInventory() {
  const answer = document.hidden ? null : await ask("inventory").catch(console.warn);
  if (answer) inventory = answer.age <= 15 ? answer : null;
  if (!refusal) setTimeout(followInventory, 1000);
}

async function refresh() {
  try {
    topology = await ask("topology");
    topology.nodes.sort((left, right) => byName(left.name ?? left.cluster, right.name ?? right.cluster));
    if (!recent || Date.now() - recent.at > 1900) recent = { ...await ask("history"), at: Date.now() };
    silentSince = null;
  } catch (error) {
    console.warn(error);
    if (refusal) {
      const link = make("a", "", "Log in");
      link.href = url("");
      return showRefusal("Not logged in", `The node answered: ${refusal}. `, link);
    }
    if (error.cause === 503 && error.message.includes("current users")) {
      showRefusal("This node is starting", `The node answered: ${error.message}.`);
      return setTimeout(refresh, 500);
    }
    silentSince ??= Date.now();
  }
  if (topology) showHealth();
  if (topology?.starting) {
    document.getElementById("main").hidden = true;
  } else if (topology && recent) {
    showNodes();
    showHosts();
    showQueues();
    showMemory();
    showRecovery();
    showProxies();
    showProgress();
    showMoves();
    showShards();
    showBusyKeys();
    showTopLoad();
    showHistory();
    document.getElementById("prefixes").hidden = topology.cluster.database0 === "sharded";
    document.getElementById("main").hidden = false;
  } else if (!topology) {
    document.getElementById("health").textContent = "This node is unreachable";
  }
  setTimeout(refresh, 500);
}

refresh();
followInventory();
followPrefixes();
</script>
</body>
</html>
"""#
}
