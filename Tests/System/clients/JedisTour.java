// usage: JedisTour.java PORT
// Prints the results of common calls, which must be the same for every server.
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.params.*;

public class JedisTour {
    public static void main(String[] arguments) {
        for (var protocol : RedisProtocol.values()) {
            var config = DefaultJedisClientConfig.builder().protocol(protocol).clientName("tour").timeoutMillis(60_000).build();
            try (var pool = new JedisPool(new HostAndPort("127.0.0.1", Integer.parseInt(arguments[0])), config);
                    var client = pool.getResource(); var other = pool.getResource()) {
                show(client.flushDB(), client.aclLogReset());
                data(client, other);
                messages(client, other);
                monitoring(client);
            }
        }
        show("done");
    }

    static void show(Object... values) {
        System.out.println(java.util.Arrays.toString(values));
    }

    static void data(Jedis client, Jedis other) {
        var lease = SetParams.setParams().nx().ex(600);
        show(client.set("lock", "a", lease), client.set("lock", "b", lease), client.mget("lock", "absent"));
        show(client.hset("hash", "f", "v"), client.hgetAll("hash"), client.zadd("scores", 1.5, "m"), client.zrangeWithScores("scores", 0, -1));
        try (var pipeline = client.pipelined()) {
            for (int count = 0; count < 100; count++) pipeline.incr("counter");
            show(pipeline.syncAndReturnAll());
        }
        for (var conflicts : List.of(false, true)) {
            client.watch("counter");
            if (conflicts) other.incr("counter");
            var transaction = client.multi();
            transaction.incr("counter");
            show(transaction.exec());
        }
        show(client.evalsha(client.scriptLoad("return redis.call('GET', KEYS[1])"), 1, "counter"));
        show(client.xgroupCreate("stream", "group", new StreamEntryID(), true), client.xadd("stream", new StreamEntryID(1, 1), Map.of("f", "v")));
        show(client.xreadGroup("group", "worker", new XReadGroupParams(), Map.of("stream", StreamEntryID.XREADGROUP_UNDELIVERED_ENTRY)));
    }

    static void messages(Jedis client, Jedis other) {
        var job = CompletableFuture.supplyAsync(() -> other.blpop(0, "queue"));
        show(client.rpush("queue", "job"), job.join());
        other.subscribe(new JedisPubSub() {
            public void onSubscribe(String channel, int count) {
                show(client.publish(channel, "hello"));
            }

            public void onMessage(String channel, String message) {
                show(channel, message);
                unsubscribe();
            }
        }, "news");
    }

    static void monitoring(Jedis client) {
        client.configSet("slowlog-log-slower-than", "0");
        client.strlen("lock");
        var entry = client.slowlogGet(128).stream().filter(found -> found.getArgs().contains("STRLEN")).findFirst().orElseThrow();
        show(entry.getArgs(), entry.getClientName(), entry.getClientIpPort().getHost(), client.role().get(0));
        try {
            client.auth("stranger", "wrong");
        } catch (JedisDataException error) {
            show(error);
        }
        // Jedis cannot read the ACL log of Redis 7.0.
        if (client.info("server").contains("martlet_version") && !client.aclLog().get(0).getUsername().equals("stranger")) {
            throw new AssertionError("the denial is not logged");
        }
    }
}
