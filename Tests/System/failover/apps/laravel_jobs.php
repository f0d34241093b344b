<?php
// Laravel's Redis queue, with the worker that `artisan queue:work` runs.
// usage: laravel_jobs.php producer|worker
require 'Illuminate/Events/autoload.php';
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';
require __DIR__ . '/journal.php';

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Events\Dispatcher;
use Illuminate\Queue;

class Order
{
    public function fire(Queue\Jobs\Job $job, string $data): void
    {
        work($data);
        $job->delete();
    }

    // Laravel deletes a job that has failed for good, and leaves it to the application's SQL database.
    public function failed(string $data): void
    {
        note('dead', (int) $data);
    }
}

class Log implements ExceptionHandler
{
    public function report(Throwable $e)
    {
        fwrite(STDERR, get_class($e) . ": {$e->getMessage()}\n");
    }

    public function shouldReport(Throwable $e)
    {
        return true;
    }

    public function render($request, Throwable $e)
    {
        throw $e;
    }

    public function renderForConsole($output, Throwable $e)
    {
        throw $e;
    }
}

$capsule = new Queue\Capsule\Manager();
$container = $capsule->getContainer();
$events = new Illuminate\Events\Dispatcher($container);
$container->instance(Dispatcher::class, $events);
$container->instance('redis', new Illuminate\Redis\RedisManager($container, 'phpredis', [
    'options' => ['prefix' => setting('PREFIX') . ':'],
    'default' => ['url' => setting('URL')],
]));
$capsule->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => setting('QUEUE'), 'retry_after' => 90]);

if ($argv[1] === 'producer') {
    $queue = $capsule->getConnection();
    $delay = (int) setting('DELAY');
    produce(fn ($job) => $delay ? $queue->later($delay, Order::class, $job) : $queue->push(Order::class, $job));
} else {
    $options = new Queue\WorkerOptions(sleep: 1);
    if (setting('FAILS')) {
        [$options->maxTries, $options->backoff] = [2, 1];
    }
    // An idle worker neither blocks nor writes, so the server shows no sign of it.
    note('started', 0);
    exit((new Queue\Worker($capsule->getQueueManager(), $events, new Log(), fn () => false))->daemon('default', setting('QUEUE'), $options));
}
