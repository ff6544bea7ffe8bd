import type { Exception } from './decide-exceptions.ts';

const projectLine =
  'With --json, the line on standard error broke scripts that read both outputs. The JSON has `place`.';

const operatorOfRuntime = "(await import('../../../src/operator/operator.ts')).operatorOf(runtime)";
const operatorMoved = 'The commands have moved from the internal runtime to the internal Operator.';

/** The assertions and paths of the last release that no longer hold. CONTRIBUTING.md has the rules. */
export const exceptions: readonly Exception[] = [
  {
    file: 'test/failures/unit/redrive.test.ts',
    text: "own: '1',\n            'ptk-origin-id': 'm2',",
    replacement: "own: '1', 'ptk-origin-id': 'm2', 'ptk-former-id': expect.any(String),",
    kind: 'internals',
    reason: 'A redriven message has a further attribute of the toolkit.',
    test: { title: 'runs the new message once, and the old message stays a duplicate' },
  },
  {
    file: 'test/deployables/e2e/dedup-settings.release.test.ts',
    text: `.rejects.toThrow(
      /leaseMs is 59999; it must be at least 60000, the ack deadline in force/,
    )`,
    replacement: '.resolves.toBeDefined()',
    kind: 'corrected result',
    reason: 'The refusal broke an apply that lowers a timeout. The function raises its lease.',
    test: { title: 'a lease that is shorter than its ack deadline is refused at start' },
  },
  {
    file: 'test/cli/e2e/fifo.release.test.ts',
    text: '[0, expect.stringMatching(onlyPlace)]',
    replacement: "[0, '']",
    kind: 'corrected result',
    reason: projectLine,
    test: { title: 'the next sweep runs the parked messages' },
  },
  {
    file: 'test/cli/e2e/relay.release.test.ts',
    text: 'errors]).toEqual([0, [expect.stringMatching(onlyPlace)]])',
    replacement: 'errors]).toEqual([0, []])',
    kind: 'corrected result',
    reason: projectLine,
    test: { title: 'on SIGTERM releases its leases and exits with 0' },
  },
  {
    file: 'test/cli/integration/writing-commands.release.test.ts',
    text: "const [, json = ''] =",
    replacement: "const [json = ''] =",
    kind: 'corrected result',
    reason: projectLine,
    test: { title: 'message --retry --cause' },
  },
  {
    file: 'test/support/databases/leftovers.ts',
    text: 'runtime.stats()',
    replacement: `${operatorOfRuntime}.stats()`,
    kind: 'internals',
    reason: operatorMoved,
    test: {
      file: 'test/examples/handlers.release.test.ts',
      title: 'each order has its ledger entry',
    },
  },
  {
    file: 'test/runtime/integration/runtime.test.ts',
    text: "runtime.streamCommands('c')",
    replacement: `${operatorOfRuntime}.streams.commands('c')`,
    kind: 'internals',
    reason: operatorMoved,
    test: { title: 'stores a message that a command skips' },
  },
  {
    file: 'test/runtime/unit/gauges.test.ts',
    text: 'return stats;',
    replacement: "return [{ name: 'ptk.outbox.pending', attributes: {}, value: stats.outbox }];",
    kind: 'internals',
    reason: 'The internal reader of the gauges returns their values instead of the stats.',
    test: { title: 'a worker that cannot read keeps its values' },
  },
  {
    file: 'test/delay/integration/schedule-ids.test.ts',
    text: "await delay(ptk, 'reports');\n    await delay(ptk, `projects",
    replacement:
      "for (const topic of ['reports', 'mails']) await ptk.pubsub.createTopic(topic); await delay(ptk, 'reports');\n    await delay(ptk, `projects",
    kind: 'wording',
    reason: 'A publish that creates its topic logs a new warning.',
    test: { title: 'a schedule warns only if its id is pending for another topic' },
  },
  {
    file: 'test/delay/integration/due-times.long.test.ts',
    text: 'a whole number of ms from 0, or',
    replacement: 'a number of ms, or',
    kind: 'wording',
    reason: 'A delay may be fractional or negative, so the error no longer rules those out.',
    test: { title: 'becomes a dead letter with a reason' },
  },
  {
    file: 'test/delay/unit/on-message.test.ts',
    text: "{ 'ptk-delay-ms': '-5' }",
    replacement: "{ 'ptk-delay-ms': 'soon' }",
    kind: 'corrected result',
    reason: 'A negative delay is overdue, so its message is delivered instead of dead-lettered.',
    test: { title: 'is dead-lettered' },
  },
];
