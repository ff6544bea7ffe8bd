/** @module-tag git-history */
import { expect, test } from 'vitest';
import { planOf } from '../../../tools/simulate/scenarios/basic/plan.ts';
import { simulate } from '../../../tools/simulate/scenarios/basic/run.ts';
import { scenarioOf } from '../../../tools/simulate/scenarios.ts';

const seeds = (from: number, count: number) =>
  Array.from({ length: count }, (_, index) => from + index);

/**
 * Seeds that once failed, each with the situation that it had then. "(allowed)" means that the
 * product was right, and that the check must accept the situation.
 */
const rare: readonly (readonly [seed: number, title: string])[] = [
  [664, 'a stalled publish restores a cancelled message'],
  [684, 'a tick must release a delayed message after a receiver has stopped the timers'],
  [4_705, 'a worker that cannot look up its subscription stores a duplicate for 30 days'],
  [5_226, 'an operator resumes a stream while a new subscription joins it'],
  [5_396, 'a wake-up meets SIGTERM'],
  [6_396, 'a wake-up meets SIGTERM'],
  [9_171, 'a message follows its own tombstone'],
  [9_516, '`close` runs out of time while a result cannot be written (allowed)'],
  [15_553, 'a transaction that has lost its claim runs again beyond the attempt limit'],
  [17_820, 'a delayed message whose task was not created gets no wake-up'],
  [24_489, 'a transaction that has lost its claim runs again beyond the attempt limit'],
  [504_065, 'no description'],
  [732_578, 'the message of an open dead letter runs again while it is diagnosed'],
  [916_299, 'a forced skip takes a stream whose transaction then begins its next message'],
  [917_099, 'a process is frozen at its start until all work is done'],
  [1_005_768, 'a message crashes its process directly after a suspect’s last attempt'],
  [1_013_036, 'the transaction of a batch that `close` has started conflicts'],
  [1_015_416, 'every sweep of a stream crashes its process'],
  [1_017_364, 'a message crashes a stream’s batch and then a run of its own (allowed)'],
  [
    2_005_446,
    '`close` gives up on a handler, which the check of the diagnosis must count as a failure',
  ],
  [2_009_416, 'an operator moves a stream back to before a dead letter (allowed)'],
  [2_015_523, 'a suspect’s start is recorded, but its handler does not run'],
  [2_017_351, 'a suspect’s start is recorded, but its handler does not run'],
  [52_800_492, 'Pub/Sub loses the nack of a service that nothing wakes'],
  [63_100_210, 'a subscription is registered only after a very late message was published to it'],
  [63_101_970, 'each delivery of a message goes to a frozen worker (allowed)'],
  [63_102_756, 'a receiver without ticks closes between two parked messages'],
  [85_300_927, 'no description'],
  [85_301_771, 'no description'],
  [85_302_066, 'no description'],
  [85_302_368, 'no description'],
  [85_302_612, 'a delayed message has no task'],
  [91_401_188, 'a wake-up reaches an instance whose clock is behind (allowed)'],
  [91_402_978, 'no description'],
  [594_550_369, 'a lease renewal finds the stream taken while the dedup key is being claimed'],
  [
    594_553_564,
    'a process that cannot look up its subscription leaves a retry to Pub/Sub (allowed)',
  ],
  [
    594_554_165,
    'a process that cannot look up its subscription leaves a retry to Pub/Sub (allowed)',
  ],
  [679_830_524, 'the dead letter of a stream message cannot be published after its last attempt'],
  [679_834_109, 'a late lease renewal fails the commit of a failure or a retry'],
  [679_834_169, 'a late lease renewal fails the commit of a failure or a retry'],
  [679_834_301, 'a pull pauses and resumes while a batch of one ordering key is in transit'],
  [
    1_639_635_754,
    'a delayed message is diagnosed between its publish and the update of the ledger',
  ],
  [1_974_674_881, 'a redelivery asks for a shorter wait than its stored message has'],
  [1_974_676_413, 'a copy holds the key when the wait of a batch is to be recorded'],
  [1_974_677_481, 'a copy waits for the rate in its transaction (allowed)'],
  [2_100_005_433, 'a process loses its stream while it claims the dedup key'],
  [
    2_100_016_183,
    'a takeover joins the failing handler call of its own process, which counts twice',
  ],
  [
    2_104_319_180,
    'a transaction outlasts both its claim and the retry of its dead letter, which the check must see',
  ],
  [
    2_322_904_864,
    'a message crashes one process after another, and no single attempt looks overdue',
  ],
  [2_456_108_372, '`close` abandons a handler and nacks its push, which uses an attempt'],
  [
    2_830_888_519,
    'the stored copy of a dead letter’s message is still backing off when all work is done',
  ],
  [
    3_259_022_506,
    'a delayed message that was due after the subscription existed is delivered late',
  ],
  [3_259_026_362, 'a new subscription receives a late duplicate, but not the message after it'],
  [
    3_998_420_613,
    'the rest of an expired batch arrives between the redelivered messages of its key',
  ],
  [6_000_000_003, 'another command changes the order of a retry (allowed)'],
  [6_000_000_131, 'a retry concerns the message of an accepted conflict'],
  [6_000_000_504, 'the copy of a conflict is from an earlier failure of its message'],
  [6_000_001_271, 'a duplicate stores a conflict again while or after a redrive accepts it'],
  [6_000_001_338, 'one dead letter of a key is outdated, and another is not'],
  [6_000_001_501, 'a duplicate stores a conflict again while or after a redrive accepts it'],
  [6_000_001_638, 'the dead-letter policy forwards a replayed copy of an erased message'],
  [6_000_002_075, 'a replay has parked a message whose dead letter is then discarded'],
  [
    6_000_002_204,
    'a worker freezes between its handler and its dedup record until a replay has begun',
  ],
  [6_000_002_674, 'a redriven message arrives together with a duplicate from a cancelled replay'],
  [6_000_002_980, 'a skip fails after it has stored its dead letter, which is then discarded'],
  [6_000_003_068, 'a replay takes a stream from a skip, whose dead letter is then retried'],
  [6_000_091_555, 'the message of an open dead letter runs again while it is diagnosed'],
  [6_000_091_594, 'a redrive is killed after it has given a message a new sequence number'],
  [6_000_091_677, 'a replay runs a redriven copy while the dead letter of its original is retried'],
  [
    6_000_114_632,
    'a copy stores a dead letter again just after its discard, and the operator retries it',
  ],
  [6_000_114_651, 'a worker cannot record the last failure of a message, which is then discarded'],
  [
    6_000_118_647,
    'a conflict is accepted during a replay, which is cancelled before its copy arrives',
  ],
  [6_000_118_695, 'a redrive holds a dead letter and gives it back while a slow retry reads it'],
  [6_000_119_969, 'the dead-letter policy forwards a message that a redrive has renumbered'],
  [
    6_000_122_559,
    'a redriven message follows a skipped number, and arrives before the replayed messages',
  ],
  [
    6_000_123_565,
    'a frozen worker stores a dead letter after another worker has handled its message',
  ],
  [6_011_425_180, 'a message has several dead letters (allowed)'],
  [
    6_353_860_956,
    'the worker of a dead letter’s retry dies, and a replay then handles the message',
  ],
  [
    6_383_445_233,
    'a skip ends the search of a replay for the first message of a stream, and must warn',
  ],
  [6_480_116_619, 'a worker stores a dead letter again just after a redrive has closed it'],
  [7_000_000_707, 'a wipe removes a ledger entry between its claim and the publish of its message'],
  [7_000_000_748, 'a restore erases a delayed message before it has a task (allowed)'],
  [7_000_001_235, 'no description'],
  [7_000_001_955, 'a rescheduled message reaches a new subscription late (allowed)'],
  [7_000_125_491, 'a publisher has cached another topic’s counter, which a restore deletes'],
  [7_000_125_981, 'a message that has been parked for days moves to the name of its origin'],
  [7_000_125_994, 'a publisher has cached another topic’s counter, which a restore deletes'],
  [7_000_126_801, 'a process whose clock is ahead watches for due work from a time in the future'],
  [7_000_127_189, 'a rolled-back message is parked behind a rolled-back tombstone'],
  [7_000_128_588, 'a worker has cached the expired cursor of another origin'],
  [7_000_132_337, 'a new process whose clock is behind numbers its first message in a transaction'],
  [7_000_250_961, 'a group for two topics loses the race for a new stream'],
  [7_000_252_254, 'a relay repeats a publish after the cursor has expired (allowed)'],
  [7_000_255_625, 'a restore replaces a head whose key is done, although its cursor has not moved'],
  [
    7_000_501_651,
    'a commit is retried across a restore, and begins an epoch after its own timestamp',
  ],
  [
    7_000_502_175,
    'a frozen relay marks an entry after a wipe, when its key has been numbered again',
  ],
  [7_000_506_718, 'a wipe frees a stream’s name while a message moves to the name of its topic'],
  [7_010_425_663, 'a frozen publisher repeats its call after a cancellation (allowed)'],
  [7_013_200_473, 'a commit is in transit during a restore (allowed)'],
  [7_021_325_132, 'a delayed message has no task'],
  [7_021_325_169, 'no description'],
  [
    7_171_847_596,
    'a delayed message is due before a subscription is created, and released afterwards',
  ],
  [7_300_000_118, 'an operator skips a number before a rolled-back message (allowed)'],
  [7_960_233_124, 'a frozen publisher derives the origin of its counter from the epoch'],
  [7_999_605_818, 'two origins are blocked at one position, which the operator must tell apart'],
  [8_000_000_462, 'crashes block a stream, which an operator then skips'],
  [8_000_000_842, 'a forced removal cannot look up a subscription that was paused and deleted'],
  [8_000_001_744, 'an idle receiver’s last read of the pause has failed'],
  [
    8_000_003_020,
    'a command’s wake-up removes the parked copy of a message that it has republished',
  ],
  [8_000_004_371, 'a worker that was frozen during a replay runs the first message of a stream'],
  [8_000_962_579, 'a message is published under a discarded key just before a replay'],
  [8_011_425_160, 'a frozen worker records its run after a replay has begun (allowed)'],
  [8_074_318_743, 'a frozen worker acts on a replay that was killed and repeated'],
  [8_307_014_370, 'a consumer is removed while its only worker is frozen before its first write'],
  [9_000_000_007, 'a worker is killed before it can store a message (allowed)'],
  [
    9_000_057_954,
    'a window holds three messages of each of four streams, which run in order of arrival',
  ],
  [9_003_300_111, 'a batch’s message is claimed just before an outage (allowed)'],
  [
    9_003_943_773,
    'batches share one connection, and all their calls are taken while a retry hangs',
  ],
  [
    9_240_058_138,
    'Pub/Sub’s back-off grows while a worker that holds healthy messages is killed five times',
  ],
  [9_240_058_164, 'a stream that has failed before runs again after a kill, in the only slot'],
  [
    9_263_084_413,
    'pushes time out in the queue for the only slot, and each finds its stream’s parked head',
  ],
  [10_001_971_898, 'a message of a slow replay is first published after the request'],
  [1_798_392_212_406, 'a late lease renewal fails the commit of a failure or a retry'],
  [1_798_392_218_866, 'a late duplicate reaches a new subscription, and outbox marks are late too'],
  [1_798_392_226_782, 'an outdated resume shortens a back-off (allowed)'],
  [
    1_798_393_190_134,
    'two transactions start a stream, and the loser’s epoch hides messages from `flush`',
  ],
  [1_798_393_200_426, 'a process that lost its lease in a freeze shortens a back-off (allowed)'],
];

test.each(rare)('seed %i keeps every guarantee: %s', { timeout: 60_000 }, async (seed) => {
  const { checks } = await scenarioOf(seed).run(seed);
  expect(checks.flatMap(({ row, broken }) => broken.map((what) => `${row}: ${what}`))).toEqual([]);
});

test.each([
  ['a redrive meets the unfinished run of another message', 6_000_092_099],
  ['a third message of a key makes its first a conflict', 6_000_002_523],
  ['an owner of retries steps down behind a dead process', 736_325],
  ['a stream fails on both versions in turn', 41_701_310],
  ['a fault keeps a worker from recording an effect', 6_007_987_529],
  ['a worker of that release cannot read the directives', 10_001_996_886],
  ['a subscription is registered late', 63_100_210],
  ['a frozen worker learns of a pause and its end at once', 8_011_425_320],
  ['a publisher is killed before it creates a task, and repeats on that release', 91_401_220],
  ['a message is discarded before its stream has passed it', 85_301_610],
  ['a denied process finds an entry whose task that release has not created', 85_302_790],
  ['messages that failed on that release hang on other workers', 9_003_943_825],
  ['two workers of that release take over each other’s failed messages', 9_004_637_509],
])('beside 0.7.0, every guarantee holds if %s', { timeout: 60_000 }, async (_, seed) => {
  const { checks } = await scenarioOf(seed).run(seed, false, '0.7.0');
  expect(checks.flatMap(({ broken }) => broken)).toEqual([]);
});

test('each program runs, under the preset of connect or of functions, and some runs mix the two', async () => {
  const deployments = new Set<string>();
  for (const plan of seeds(1, 40).map((seed) => planOf(seed))) {
    const { story } = await simulate(plan, true);
    const lines = story.join('\n');
    for (const [, subscription, route] of lines.matchAll(
      / from ([\w-]+) by (push|pull) ends with ack \((?:processed|scheduled)\)/g,
    ))
      deployments.add(`${subscription} by ${route}`);
    const { billedBy, releasedBy } = plan.setup;
    if (/ bills later-/.test(lines))
      deployments.add(`released by ${releasedBy}, billed by ${billedBy}`);
  }
  expect([...deployments].toSorted()).toEqual([
    'billing by pull',
    'billing by push',
    'billing-plain by pull',
    'billing-plain by push',
    'delay by push',
    'released by appengine, billed by connect',
    'released by appengine, billed by functions',
    'released by connect, billed by connect',
    'released by connect, billed by functions',
  ]);
});

test('the same seed reproduces a run event by event', async () => {
  for (const seed of [...seeds(1, 8), 15, 32, 6_000_000_004, 7_000_000_002, 8_000_000_001]) {
    const [first, again] = [
      await scenarioOf(seed).run(seed, true),
      await scenarioOf(seed).run(seed, true),
    ];
    expect(first.story.length).toBeGreaterThan(10);
    expect(again.story).toEqual(first.story);
  }
});
