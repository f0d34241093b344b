# usage: ruby.rb redis|redis-client sentinel|standalone|cluster HOST:PORT...
library, mode, *addresses = ARGV
require library

$stdout.sync = true
nodes = addresses.map { |address| address.split(":").then { |host, port| {host: host, port: Integer(port)} } }
client = case [library, mode]
when %w[redis sentinel] then Redis.new(url: "redis://mymaster", sentinels: nodes)
when %w[redis standalone] then Redis.new(**nodes.first)
when %w[redis cluster] then Redis.new(cluster: nodes)
when %w[redis-client sentinel] then RedisClient.sentinel(name: "mymaster", sentinels: nodes).new_client
when %w[redis-client standalone] then RedisClient.config(**nodes.first).new_client
else
  puts "unsupported"
  exit
end
$stdin.each_line do |line|
  puts client.call("incr", line.strip)
rescue => error
  puts error.inspect.tr("\n", " ")
end
