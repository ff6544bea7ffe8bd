import { expect, test } from 'vitest';
import { createProgress } from '../../../src/cli/progress.ts';
import { recordsRead } from '../../../src/shared/backends/records-read.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const clear = '\r\u001b[K';

function setUp(isTerminal = true) {
  const { time } = manualSystem();
  const written: string[] = [];
  const write = (text: string) => void written.push(text);
  const progress = createProgress({
    clock: time,
    print: (line) => write(`${line}\n`),
    terminal: isTerminal ? write : undefined,
  });
  return { progress, time, written };
}

test('a command shorter than two seconds shows no progress', async () => {
  const { progress, time, written } = setUp();
  progress.begin('redrive: looking');
  await time.advance(1_999);
  progress.end();
  await time.advance(10_000);
  expect(written).toEqual([]);
});

test('after two seconds, a progress line updates every second and is cleared at the end', async () => {
  const { progress, time, written } = setUp();
  progress.begin('doctor: looking');
  await time.advance(2_000);
  progress.say('asking for topics');
  await time.advance(1_000);
  progress.end();
  expect(written).toEqual([
    `${clear}doctor: looking (2 s)`,
    `${clear}doctor: looking, asking for topics (3 s)`,
    clear,
  ]);
});

test('without a step, the line counts the records read once they are many', async () => {
  const { progress, time, written } = setUp();
  progress.begin('delay: reading');
  recordsRead.publish(600);
  await time.advance(2_000);
  recordsRead.publish(600);
  await time.advance(1_000);
  progress.end();
  expect(written).toEqual([
    `${clear}delay: reading (2 s)`,
    `${clear}delay: reading, 1200 records read (3 s)`,
    clear,
  ]);
});

test('the progress line is cleared before the command prints', async () => {
  const { progress, time, written } = setUp();
  progress.begin('redrive: looking');
  await time.advance(2_000);
  progress.print('a letter');
  progress.print('another');
  expect(written.slice(1)).toEqual([clear, 'a letter\n', 'another\n']);
  progress.end();
});

test('no progress is shown without a terminal', async () => {
  const { progress, time, written } = setUp(false);
  progress.begin('redrive: looking');
  await time.advance(5_000);
  progress.print('a letter');
  progress.end();
  expect(written).toEqual(['a letter\n']);
});
