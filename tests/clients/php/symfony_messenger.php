<?php

// Symfony Messenger with its Redis transport: messages that are sent, delayed, retried and given up.
// Called as `PORT NAME SECONDS [--pause]`. With `--pause` it prints `producing` while a retry is
// outstanding, and goes on when its input ends.

declare(strict_types=1);

namespace Weir\Tests;

use Psr\Container\ContainerInterface;
use RuntimeException;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\Redis\Transport\Connection;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransport;
use Symfony\Component\Messenger\Event\WorkerRunningEvent;
use Symfony\Component\Messenger\EventListener\SendFailedMessageForRetryListener;
use Symfony\Component\Messenger\EventListener\SendFailedMessageToFailureTransportListener;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\MessageBus;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Middleware\SendMessageMiddleware;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\Stamp\SentToFailureTransportStamp;
use Symfony\Component\Messenger\Transport\Sender\SendersLocator;
use Symfony\Component\Messenger\Worker;
use Symfony\Contracts\Service\ServiceLocatorTrait;

require_once 'Psr/Container/autoload.php';
require_once 'Symfony/Component/EventDispatcher/autoload.php';
require_once 'Symfony/Component/Messenger/autoload.php';
require_once 'Symfony/Contracts/Service/autoload.php';

const DELAY_MS = 200;
const RETRY_MS = 50;
const RETRIES_MAX = 2;
const PATIENCE_SECONDS = 60;
const TRIES = ['delayed' => 1, 'failing' => 1 + RETRIES_MAX, 'plain' => 1, 'retried' => 2];

final class Job
{
    public function __construct(public readonly string $kind)
    {
    }
}

final class Application
{
    private RedisTransport $jobs;
    private RedisTransport $failed;
    private MessageBus $bus;
    /** @var array<string, list<float>> when each kind of job was tried in this round */
    private array $tries = [];

    public function __construct(int $port, string $name)
    {
        $this->jobs = transport($port, $name);
        $this->failed = transport($port, "$name:failed");
        $this->bus = new MessageBus([
            new SendMessageMiddleware(new SendersLocator([Job::class => ['jobs']], forJobs($this->jobs))),
            new HandleMessageMiddleware(new HandlersLocator([Job::class => [$this->handle(...)]])),
        ]);
    }

    public function round(bool $pauses): void
    {
        $this->tries = [];
        $sent = microtime(true);
        $this->bus->dispatch(new Job('delayed'), [new DelayStamp(DELAY_MS)]);
        foreach (['plain', 'retried', 'failing'] as $kind) {
            $this->bus->dispatch(new Job($kind));
        }
        if ($pauses) {
            $this->workUntil(fn (): bool => isset($this->tries['failing']));
            echo "producing\n";
            fgets(STDIN);
        }
        $this->workUntil(fn (): bool => array_sum($this->counts()) >= array_sum(TRIES));
        check($this->counts() == TRIES, 'tries: ' . json_encode($this->counts()));
        checkWaited('the delayed job', $sent, $this->tries['delayed'][0], DELAY_MS);
        checkWaited('the retry', $this->tries['retried'][0], $this->tries['retried'][1], RETRY_MS);
        $this->takeFailedJob();
    }

    private function handle(Job $job): void
    {
        $this->tries[$job->kind][] = microtime(true);
        if ($job->kind === 'failing' || ($job->kind === 'retried' && count($this->tries['retried']) === 1)) {
            throw new RuntimeException('to be tried again');
        }
    }

    /** @return array<string, int> */
    private function counts(): array
    {
        return array_map(count(...), $this->tries);
    }

    /** @param callable(): bool $isDone */
    private function workUntil(callable $isDone): void
    {
        $deadline = microtime(true) + PATIENCE_SECONDS;
        $strategy = new MultiplierRetryStrategy(RETRIES_MAX, RETRY_MS);
        $events = new EventDispatcher();
        $events->addSubscriber(new SendFailedMessageForRetryListener(forJobs($this->jobs), forJobs($strategy)));
        $events->addSubscriber(new SendFailedMessageToFailureTransportListener(forJobs($this->failed)));
        $stopIfDone = function (WorkerRunningEvent $event) use ($isDone, $deadline): void {
            check(microtime(true) < $deadline, 'tries after a minute: ' . json_encode($this->counts()));
            if ($isDone()) {
                $event->getWorker()->stop();
            }
        };
        $events->addListener(WorkerRunningEvent::class, $stopIfDone);
        (new Worker(['jobs' => $this->jobs], $this->bus, $events))->run(['sleep' => 10_000]);
    }

    private function takeFailedJob(): void
    {
        $deadline = microtime(true) + PATIENCE_SECONDS;
        do {
            check(microtime(true) < $deadline, 'nothing in the failure transport');
            $envelope = [...$this->failed->get()][0] ?? null;
        } while ($envelope === null);
        check($envelope->getMessage() == new Job('failing'), 'another job was given up');
        check($envelope->last(SentToFailureTransportStamp::class) !== null, 'the failed job has no stamp');
        $this->failed->ack($envelope);
    }
}

function transport(int $port, string $stream): RedisTransport
{
    $options = ['stream' => $stream, 'delete_after_ack' => true];
    return new RedisTransport(Connection::fromDsn("redis://127.0.0.1:$port", $options));
}

/** A container with one service, under the name of the transport. */
function forJobs(object $service): ContainerInterface
{
    return new class (['jobs' => fn (): object => $service]) implements ContainerInterface {
        use ServiceLocatorTrait;
    };
}

function check(bool $isSo, string $otherwise): void
{
    if (!$isSo) {
        throw new RuntimeException($otherwise);
    }
}

function checkWaited(string $what, float $from, float $to, int $delayMs): void
{
    // Messenger rounds its times down to milliseconds.
    $waitedMs = ($to - $from) * 1000;
    check($waitedMs >= $delayMs - 1, "$what came after $waitedMs of $delayMs ms");
}

function checkNothingIsLeft(int $port, string $name): void
{
    $redis = new \Redis();
    $redis->connect('127.0.0.1', $port);
    foreach ([$name, "$name:failed"] as $stream) {
        check($redis->xLen($stream) === 0, "entries are left in $stream");
        check($redis->xPending($stream, 'symfony')[0] === 0, "entries of $stream are pending");
        check($redis->zCount("{$stream}__queue", '-inf', '+inf') === 0, "delayed jobs of $stream are left");
    }
}

[, $port, $name, $seconds] = $argv;
$application = new Application((int) $port, $name);
$ends = microtime(true) + (float) $seconds;
for ($rounds = 0; $rounds < 2 || microtime(true) < $ends; $rounds++) {
    $application->round(pauses: $rounds === 0 && in_array('--pause', $argv, true));
}
checkNothingIsLeft((int) $port, $name);
echo "Symfony Messenger: $rounds rounds, as expected\n";
