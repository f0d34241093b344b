# usage: ruby-redis.rb SENTINEL_PORT...
require "redis"

$stdout.sync = true
client = Redis.new(url: "redis://mymaster", sentinels: ARGV.map { |port| { host: "127.0.0.1", port: port.to_i } })
$stdin.each_line do |line|
  puts client.incr(line.strip)
rescue Redis::BaseError => error
  puts error.inspect
end
