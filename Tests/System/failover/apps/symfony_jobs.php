<?php
// Symfony Messenger's Redis transport, with the worker that `messenger:consume` runs.
// Its scheduler has two steps: ZPOPMIN takes a due message, and XADD enqueues it.
// usage: symfony_jobs.php producer|worker|auditor
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/autoload.php';
require 'Psr/Container/autoload.php';
require __DIR__ . '/journal.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger;
use Symfony\Component\Messenger\Bridge\Redis\Transport\Connection;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransport;
use Symfony\Component\Messenger\EventListener;

class Order
{
    public function __construct(public string $job)
    {
    }
}

// A service locator with the same service for every transport.
class Always implements Psr\Container\ContainerInterface
{
    public function __construct(private object $service)
    {
    }

    public function get($id): object
    {
        return $this->service;
    }

    public function has($id): bool
    {
        return true;
    }
}

function transport(string $stream): RedisTransport
{
    ['host' => $host, 'port' => $port] = parse_url(setting('URL'));
    // delete_after_ack is the default from Symfony 6 on. Without it, the stream never shrinks.
    return new RedisTransport(Connection::fromDsn("redis://$host:$port", [
        'stream' => $stream, 'group' => 'workers', 'dbindex' => setting('DATABASE'), 'delete_after_ack' => true]));
}

$stream = setting('PREFIX') . ':' . setting('QUEUE');
$failures = "$stream:given-up";

if ($argv[1] === 'producer') {
    $transport = transport($stream);
    produce(fn ($job) => $transport->send(new Messenger\Envelope(new Order($job), [new Messenger\Stamp\DelayStamp(1000 * (int) setting('DELAY'))])));
} elseif ($argv[1] === 'worker') {
    $transport = transport($stream);
    $events = new EventDispatcher();
    $events->addSubscriber(new EventListener\SendFailedMessageForRetryListener(
        new Always($transport), new Always(new Messenger\Retry\MultiplierRetryStrategy(1))));
    $events->addSubscriber(new EventListener\SendFailedMessageToFailureTransportListener(new Always(transport($failures))));
    $handlers = new Messenger\Handler\HandlersLocator([Order::class => [fn (Order $order) => work($order->job)]]);
    $bus = new Messenger\MessageBus([new Messenger\Middleware\HandleMessageMiddleware($handlers)]);
    (new Messenger\Worker(['orders' => $transport], $bus, $events))->run();
} else {
    // The Redis transport can't list messages without consuming them.
    ['host' => $host, 'port' => $port] = parse_url(setting('URL'));
    $redis = new Redis();
    $redis->connect($host, $port);
    $redis->select((int) setting('DATABASE'));
    $redis->setOption(Redis::OPT_SERIALIZER, Redis::SERIALIZER_PHP);
    $serializer = new Messenger\Transport\Serialization\PhpSerializer();
    for ($start = '-'; true; sleep(1)) {
        foreach ($redis->xRange($failures, $start, '+') as $id => $entry) {
            note('dead', (int) $serializer->decode(json_decode($entry['message'], true))->getMessage()->job);
            $start = "($id";
        }
    }
}
