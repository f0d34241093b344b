<?php
// Calls Symfony's tag-aware Redis cache and prints the result as JSON.
// usage: symfony.php PORT OPERATION [ARGUMENT...]
require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;

[, $port, $operation] = $argv;
$redis = RedisTagAwareAdapter::createConnection("redis://127.0.0.1:$port");
$cache = new RedisTagAwareAdapter($redis, 'app');

function ids(int $count): array
{
    return array_map(fn ($number) => sprintf('item%08d', $number), range(0, $count - 1));
}

function hits(iterable $items): int
{
    $count = 0;
    foreach ($items as $item) {
        $count += (int) ($item->get() === "value of {$item->getKey()}");
    }
    return $count;
}

$result = match ($operation) {
    'save' => $cache->save($cache->getItem($argv[3])->set("value of $argv[3]")->tag($argv[4])),
    'has' => $cache->hasItem($argv[3]),
    'hits' => hits($cache->getItems(ids($argv[3]))),
    'invalidate' => $cache->invalidateTags([$argv[3]]),
    'delete' => $cache->deleteItems(ids($argv[3])),
    'clear' => $cache->clear(),
};
// Symfony only logs the server's errors; phpredis remembers the last one.
echo json_encode($redis->getLastError() ?? $result);
