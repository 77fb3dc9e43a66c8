<?php

// Laravel's queue: jobs that run at once, after a delay, and at their second try. Meanwhile it clears
// its cache, which is in database 1. Called as `PORT NAME SECONDS [--pause]`. With `--pause` it prints
// `producing` while jobs wait, and goes on when its input ends.

declare(strict_types=1);

namespace Weir\Tests;

use Illuminate\Cache\RedisStore;
use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;
use RuntimeException;

require_once 'Illuminate/Cache/autoload.php';
require_once 'Illuminate/Queue/autoload.php';
require_once 'Illuminate/Redis/autoload.php';

const COUNT = 20;
const PATIENCE_SECONDS = 60;
const TRIES = ['plain' => 1, 'delayed' => 1, 'retried' => 2];

$server = ['host' => '127.0.0.1', 'port' => (int) $argv[1]];
$databases = ['default' => $server + ['database' => 0], 'cache' => $server + ['database' => 1]];
$redis = new RedisManager(new Container(), 'phpredis', $databases);
$queue = new RedisQueue($redis, $argv[2]);
$queue->setContainer(new Container());
for ($number = 0; $number < COUNT; $number++) {
    $queue->push('plain');
    $queue->later(1, 'delayed');
    $queue->push('retried');
}
(new RedisStore($redis, '', 'cache'))->flush();

$tries = array_fill_keys(array_keys(TRIES), 0);
$deadline = time() + PATIENCE_SECONDS;
while ($queue->size() > 0 && time() < $deadline) {
    $job = $queue->pop();
    if ($job === null) {
        usleep(20_000);
        continue;
    }
    $tries[$job->getName()]++;
    if (in_array('--pause', $argv, true) && array_sum($tries) === COUNT) {
        echo "producing\n";
        fgets(STDIN);
    }
    if ($job->attempts() < TRIES[$job->getName()]) {
        $job->release(1);
    } else {
        $job->delete();
    }
}
if ($tries !== array_map(fn (int $each): int => COUNT * $each, TRIES)) {
    throw new RuntimeException('tries: ' . json_encode($tries));
}
echo "Laravel's queue: ", COUNT * count(TRIES), " jobs, as expected\n";
