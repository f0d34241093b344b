// usage: JedisClient.java SENTINEL_PORT...
import java.util.LinkedHashSet;
import java.util.Scanner;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.exceptions.JedisException;

public class JedisClient {
    public static void main(String[] ports) {
        var sentinels = new LinkedHashSet<String>();
        for (var port : ports) sentinels.add("127.0.0.1:" + port);
        try (var pool = new JedisSentinelPool("mymaster", sentinels)) {
            for (var lines = new Scanner(System.in); lines.hasNextLine();) {
                var key = lines.nextLine();
                try (var client = pool.getResource()) {
                    System.out.println(client.incr(key));
                } catch (JedisException error) {
                    System.out.println(error);
                }
            }
        }
    }
}
