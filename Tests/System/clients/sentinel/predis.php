<?php
// usage: predis.php SENTINEL_PORT...
require "Predis/autoload.php";

$sentinels = array_map(fn($port) => "tcp://127.0.0.1:$port", array_slice($argv, 1));
$client = new Predis\Client($sentinels, ["replication" => "sentinel", "service" => "mymaster"]);
while ($line = fgets(STDIN)) {
    try {
        echo $client->incr(trim($line)), "\n";
    } catch (Predis\PredisException $error) {
        echo $error->getMessage(), "\n";
    }
}
