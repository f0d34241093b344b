<?php
// Calls Laravel's Redis queue and prints the result as JSON.
// usage: laravel.php PORT OPERATION [ARGUMENT...]
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

[, $port, $operation] = $argv;
$container = new Illuminate\Container\Container();
$redis = new Illuminate\Redis\RedisManager($container, 'phpredis', ['default' => ['host' => '127.0.0.1', 'port' => (int) $port]]);
$queue = new Illuminate\Queue\RedisQueue($redis);
$queue->setContainer($container);

echo json_encode(match ($operation) {
    'later' => $queue->later(-1, 'Import', ['item' => $argv[3], 'text' => str_repeat('x', (int) $argv[4])]),
    'push' => $queue->push('Import', json_decode(file_get_contents($argv[3]), true)),
    'bulk' => $queue->bulk(array_map(fn ($number) => "Import$number", range(0, $argv[3] - 1))),
    // Laravel ignores the errors of its scripts; phpredis remembers the last one.
    'pop' => ['data' => $queue->pop()?->payload()['data'], 'error' => $redis->connection()->client()->getLastError()],
    'clear' => $queue->clear('default'),
});
