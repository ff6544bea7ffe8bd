import { expect, test } from 'vitest';
import { manualTime } from '../../../../src/entry/emulator.ts';
import { type Delivered, deadLetter, retry } from '../../../../src/entry/index.ts';
import { connections } from '../../../support/setups/connected.ts';

const { connectedAnew, emulator } = connections({ time: manualTime(Date.now()) });

const postpone = () => retry({ delayMs: 60_000 });
const refuse = () => deadLetter('refused', 'no');
const fail = () => Promise.reject(new Error('down'));

test.each<[string, Record<string, () => unknown>, string]>([
  ['is postponed', { b: postpone }, 'acdbcd'],
  ['fails', { b: fail }, 'acdbcd'],
  ['is the last, and is postponed', { d: postpone }, 'abcd'],
  ['becomes a dead letter', { b: refuse }, 'acd'],
  ['is postponed after a dead letter', { a: refuse, c: postpone }, 'bdcd'],
])(
  'if a message of a batch %s, only the successes after the place where its stream stops run again',
  async (_, given, expected) => {
    const ptk = await connectedAnew();
    const once = new Map(Object.entries(given));
    const [saved, sizes]: [string[], number[]] = [[], []];
    const handleOne = ({ key }: Delivered) => {
      const result = once.get(key) ?? (() => void saved.push(key));
      once.delete(key);
      return result();
    };
    await ptk.subscribe(
      'accounts',
      (messages) => {
        sizes.push(messages.length);
        return messages.map(handleOne);
      },
      { batch: { size: 5, waitMs: 600_000 }, retry: {} },
    );
    await ptk.publish('accounts', [
      ...[...'abcd'].map((key) => ({ key, stream: 'customer-4', text: key })),
      { key: 'x', stream: 'customer-5', text: 'x' },
    ]);
    await expect.poll(() => sizes[0]).toBe(5);
    await emulator().time.advance(120_000);
    await ptk.settled();
    expect(saved.filter((key) => key !== 'x').join('')).toBe(expected);
    expect(saved.filter((key) => key === 'x')).toHaveLength(1);
  },
);

test("with effects: 'external', a stream's later messages wait instead of running twice", async () => {
  const ptk = await connectedAnew();
  const saved: string[] = [];
  let isBusy = true;
  const handleOne = ({ key }: Delivered) => {
    if (key !== 'b' || !isBusy) return void saved.push(key);
    isBusy = false;
    return postpone();
  };
  await ptk.subscribe('accounts', (messages) => messages.map(handleOne), {
    batch: { size: 4, waitMs: 600_000 },
    effects: 'external',
    retry: {},
  });
  await ptk.publish(
    'accounts',
    [...'abcd'].map((key) => ({ key, stream: 'customer-4', text: key })),
  );
  await expect.poll(() => isBusy).toBe(false);
  await emulator().time.advance(120_000);
  await ptk.settled();
  expect(saved.join('')).toBe('abcd');
});
