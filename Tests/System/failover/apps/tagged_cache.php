<?php
// Symfony's tag-aware cache, checked against a model. It uses the files of web_state.py.
// usage: tagged_cache.php BYTES
require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;

const ITEMS_PER_TAG = 10;
const VALUE_BYTES = 2000;

// Without a logger, Symfony reports a failure as a suppressed warning.
set_error_handler(fn ($_, $text) => check(false, $text), E_USER_WARNING | E_WARNING);
$redis = RedisTagAwareAdapter::createConnection(getenv('FAILOVER_URL'));
$cache = new RedisTagAwareAdapter($redis, 'app');
$folder = getenv('FAILOVER_FOLDER');
// By tag; null once it is invalidated.
$versions = [];

function check(bool $holds, string $what): void
{
    global $redis;
    if (!$holds || $redis->getLastError()) {
        fwrite(STDERR, "ERROR $what {$redis->getLastError()}\n");
        exit(1);
    }
}

function timed(callable $call): mixed
{
    global $folder;
    $start = hrtime(true) / 1e9;
    $result = $call();
    file_put_contents("$folder/calls", sprintf("%f %f\n", $start, hrtime(true) / 1e9 - $start), FILE_APPEND);
    return $result;
}

function value(string $key, ?int $version): ?string
{
    return $version === null ? null : str_pad("$version ", VALUE_BYTES, md5($key));
}

function checkedItems(int $tag): array
{
    global $cache, $versions;
    $items = iterator_to_array($cache->getItems(array_map(fn ($number) => "{$tag}x$number", range(1, ITEMS_PER_TAG))));
    foreach ($items as $key => $item) {
        check($item->get() === value($key, $versions[$tag] ?? null), "$key is lost or stale");
    }
    return $items;
}

function save(array $items, int $tag, int $version): void
{
    global $cache, $versions;
    foreach ($items as $key => $item) {
        $cache->saveDeferred($item->set(value($key, $version))->tag("tag$tag"));
    }
    check($cache->commit(), "saving tag $tag");
    $versions[$tag] = $version;
}

$tags = range(0, intdiv((int) $argv[1], ITEMS_PER_TAG * VALUE_BYTES));
foreach ($tags as $tag) {
    save(checkedItems($tag), $tag, 0);
}
touch("$folder/ready");
for ($version = 1; !file_exists("$folder/stop"); $version++) {
    $tag = array_rand($tags);
    $items = timed(fn () => checkedItems($tag));
    if ($version % 4) {
        timed(fn () => save($items, $tag, $version));
    } else {
        check(timed(fn () => $cache->invalidateTags(["tag$tag"])), "invalidating tag $tag");
        $versions[$tag] = null;
    }
    timed(fn () => checkedItems($tag));
    usleep(100_000);
}
foreach ($tags as $tag) {
    checkedItems($tag);
}
