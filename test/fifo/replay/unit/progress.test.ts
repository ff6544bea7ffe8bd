import { expect, test } from 'vitest';
import type { Directive } from '../../../../src/shared/fifo/directives/decide.ts';
import { withReport } from '../../../../src/shared/fifo/replay/decide-progress.ts';

const minute = 60_000;
const replay = { fromMs: 0, atMs: 1, untilMs: 2, hasMessages: false };

/**
 * The state of a replay after these progress reports from workers. Each report is the minute at
 * which it was made, followed by `+` if the worker has received a replayed message.
 */
const after = (reports: string, more: Directive) =>
  reports.split(' ').reduce<Directive>(
    (directive, text) => {
      const hasProgress = text.endsWith('+');
      const report = { atMs: replay.atMs, hasProgress, hasMessages: hasProgress };
      return withReport(directive, report, Number.parseInt(text, 10) * minute);
    },
    { replay, ...more },
  );

test.each([
  ['that brings nothing', '3 13', {}, 'empty'],
  ['whose messages have stopped', '1+ 3 13', {}, 'finished'],
  ['that has been quiet for less than ten minutes', '1 3 12', {}, 'running'],
  ['whose workers were down for a day', '1440', {}, 'running'],
  ['whose messages arrive again', '3 12+ 14 23', {}, 'running'],
  ['of a paused subscription', '3 60', { pausedMs: 1 }, 'running'],
  [
    'that was quiet before a pause',
    '63',
    { replay: { ...replay, quietMs: minute }, resumedMs: 60 * minute },
    'running',
  ],
  ['that has replaced the reported replay', '3 13', { replay: { ...replay, atMs: 2 } }, 'running'],
  ['that version 0.4.0 began', '3 13', { replay: { fromMs: 0, atMs: 1, untilMs: 2 } }, 'finished'],
])('the result of a replay %s', (_, reports, more, result) => {
  const { replay, endedReplay } = after(reports, more);
  expect(replay ? 'running' : endedReplay?.result).toBe(result);
});
