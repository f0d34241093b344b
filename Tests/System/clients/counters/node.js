// usage: node.js redis|ioredis sentinel|standalone|cluster HOST:PORT...
const readline = require("readline");

const [name, mode, ...addresses] = process.argv.slice(2);
const library = require(name);
const nodes = addresses.map((address) => address.split(":")).map(([host, port]) => ({ host, port: Number(port) }));
const constructors = {
    redis: {
        sentinel: () => library.createSentinel?.({ name: "mymaster", sentinelRootNodes: nodes }),
        standalone: () => library.createClient({ socket: nodes[0] }),
        cluster: () => library.createCluster({ rootNodes: nodes.map((socket) => ({ socket })) }),
    },
    ioredis: {
        sentinel: () => new library.Redis({ name: "mymaster", sentinels: nodes }),
        standalone: () => new library.Redis(nodes[0]),
        cluster: () => new library.Cluster(nodes),
    },
};

async function main() {
    const client = constructors[name][mode]();
    if (!client) return console.log("unsupported");
    // Without a listener, Node ends the process at the first error.
    client.on("error", (error) => console.error(String(error)));
    if (name === "redis") await client.connect();
    for await (const key of readline.createInterface({ input: process.stdin })) {
        try {
            console.log(String(await client.incr(key)));
        } catch (error) {
            console.log(JSON.stringify(String(error)));
        }
    }
    process.exit();
}

main();
