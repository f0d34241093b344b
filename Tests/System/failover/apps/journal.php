<?php
// What the PHP applications share, like journal.py. They need a URL, a prefix and a queue name.

function setting(string $name): string
{
    return (string) getenv("FAILOVER_$name");
}

function note(string $event, int $number): void
{
    file_put_contents(setting('FOLDER') . '/journal', "$event $number\n", FILE_APPEND);
}

function has_file(string $name): bool
{
    clearstatcache();
    return file_exists(setting('FOLDER') . "/$name");
}

function work(string $job): void
{
    while (has_file('hold')) {
        usleep(50_000);
    }
    note('ran', (int) $job);
    if (setting('FAILS')) {
        throw new RuntimeException('job ' . (int) $job . ' failed');
    }
}

function produce(callable $enqueue): void
{
    for ($number = 0; !has_file('stop'); $number++) {
        try {
            $enqueue("$number " . str_repeat('j', (int) setting('JOB_BYTES')));
            note('accepted', $number);
        } catch (Exception $error) {
            fwrite(STDERR, "$error\n");
            if (preg_match('/\bOOM /', (string) $error)) {
                note('refused', $number);
                usleep(50_000);
            }
            note('raised', $number);
        }
        usleep((int) (1e6 * (float) setting('INTERVAL')));
    }
}
