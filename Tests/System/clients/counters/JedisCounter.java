// usage: JedisCounter.java sentinel|standalone|cluster HOST:PORT...
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Scanner;
import java.util.function.Function;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.JedisPooled;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.exceptions.JedisException;

public class JedisCounter {
    public static void main(String[] words) {
        var increment = connect(words[0], List.of(words).subList(1, words.length));
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            try {
                System.out.println(increment.apply(lines.nextLine()));
            } catch (JedisException error) {
                System.out.println(error);
            }
        }
        System.exit(0);
    }

    static Function<String, Long> connect(String mode, List<String> addresses) {
        var nodes = addresses.stream().map(HostAndPort::from).toList();
        if (mode.equals("cluster")) return new JedisCluster(new LinkedHashSet<>(nodes))::incr;
        if (mode.equals("standalone")) return new JedisPooled(nodes.get(0))::incr;
        var pool = new JedisSentinelPool("mymaster", new LinkedHashSet<>(addresses));
        return key -> {
            try (var client = pool.getResource()) {
                return client.incr(key);
            }
        };
    }
}
