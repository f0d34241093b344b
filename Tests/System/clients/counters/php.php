<?php
// usage: php.php predis|phpredis sentinel|standalone|cluster HOST:PORT...
require "Predis/autoload.php";

$addresses = array_slice($argv, 3);
$urls = array_map(fn($address) => "tcp://$address", $addresses);
$client = match ("$argv[1] $argv[2]") {
    "predis sentinel" => new Predis\Client($urls, ["replication" => "sentinel", "service" => "mymaster"]),
    "predis standalone" => new Predis\Client($urls[0]),
    "predis cluster" => new Predis\Client($urls, ["cluster" => "redis"]),
    "phpredis standalone" => new Redis(),
    "phpredis cluster" => new RedisCluster(null, $addresses),
    default => exit("unsupported\n"),
};
if ($client instanceof Redis) {
    $client->connect(...explode(":", $addresses[0]));
}
while ($line = fgets(STDIN)) {
    try {
        echo json_encode($client->incr(trim($line))), "\n";
    } catch (Exception $error) {
        echo json_encode($error->getMessage()), "\n";
    }
}
