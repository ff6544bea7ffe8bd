import { expect, test } from 'vitest';
import type { Invocation } from '../../../src/cli/command-line/invocation.ts';
import { findingOfGroup } from '../../../src/cli/doctor/group-findings.ts';
import { bulkVerbOf } from '../../../src/cli/fifo-bulk.ts';
import { parseCommandLine } from '../../../src/cli/parser.ts';
import { blockedStreamOf } from '../../../src/operator/diagnosis/decide-blocked.ts';
import { groupProblems } from '../../../src/operator/diagnosis/decide-groups.ts';
import type { Problem } from '../../../src/shared/core/diagnosis.ts';

test.each([
  ['resume s --all', 'either a stream or --all'],
  ['resume s --dry-run', '--dry-run needs --all or --cause'],
  ['resume --all --force', '--force takes over one stream'],
  ['skip --all --cause timeout', 'the id of a cause'],
  ['skip --all --number 2', '--number is for one stream'],
])('streams %s is rejected', (line, why) => {
  const call = parseCommandLine(['streams', ...line.split(' ')], () => {}) as Invocation<'streams'>;
  expect(() => bulkVerbOf(call)).toThrow(why);
});

test('doctor has one finding for a group, and keeps the diagnosis of a single stream', () => {
  const blockedBy = (name: string, stream: string) =>
    blockedStreamOf('crm', stream, {
      seq: 1,
      reason: 'attempts',
      sinceMs: 0,
      failure: { name, code: '', place: '' },
    }) ?? expect.unreachable();
  const many = Array.from({ length: 150 }, (_, n) => blockedBy('Timeout', `s${n}`));
  const problemOf = (stream: string) =>
    ({ consumer: 'crm', stream, diagnosis: { state: 'blocked' } }) as Problem;
  const { groups, others } = groupProblems({
    blocked: [...many, blockedBy('TypeError', 'single'), blockedBy('RangeError', 'undiagnosed')],
    problems: ['s0', 's1', 'single'].map(problemOf),
    registered: [],
    nowMs: 0,
  });
  const shell = { projectId: 'shop', tasksEmulator: undefined };
  const findings = groups.map((group) => findingOfGroup(group, false, shell));
  expect(others).toEqual([problemOf('single')]);
  expect(findings).toMatchObject([
    {
      ...problemOf('s0'),
      problems: ['s0', 's1'].map(problemOf),
      blockedStreams: { count: 150 },
      command: `npx pubsub-toolkit streams resume --all --cause ${many[0]?.cause.id} --consumer crm`,
    },
    { blockedStreams: { count: 1 } },
  ]);
});
