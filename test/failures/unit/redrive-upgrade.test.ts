import { describe, expect, test } from 'vitest';
import {
  dataFingerprintOf,
  fingerprintOf,
  type Message,
} from '../../../src/shared/core/message.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { keyed, type RedrivingOptions, redriving } from '../support/memory-redriving.ts';

/** A consumer that uses the content fingerprint of 0.1.0 until `upgrade` is called. */
function upgradable(options: RedrivingOptions & Pick<DedupParts, 'reconcile'> = {}) {
  let rule = fingerprintOf;
  const all = redriving({ ...options, fingerprintOf: (message: Message) => rule(message) });
  return {
    ...all,
    upgrade: () => {
      rule = dataFingerprintOf;
    },
  };
}

const own = { colour: 'red' };
const killed = () => Promise.reject(new Error('killed'));

describe('a consumer that was upgraded', () => {
  test('retries a crashed run of the earlier version after accept-new', async () => {
    const { dieWith, deliver, upgrade, ask, deliverPublished, ran } = upgradable({
      effects: 'external',
    });
    await dieWith(keyed('m1', 'a', own));
    upgrade();
    expect(await deliver(keyed('m1', 'a', own))).toBe('abandoned');
    expect(await ask('accept-new')).toEqual({ accepted: 1, kept: 0, left: 0 });
    expect([await deliverPublished(), ran]).toEqual([['processed'], ['a']]);
  });

  test('runs a dead letter of the earlier version once, even if accepted twice', async () => {
    const { deliver, upgrade, ask, letters, deliverPublished, ran } = upgradable();
    await deliver(keyed('m1', 'old', own));
    await deliver(keyed('m2', 'new', own));
    upgrade();
    await expect(ask('accept-new', { deadLetters: { ...letters, ack: killed } })).rejects.toThrow(
      'killed',
    );
    expect(await deliverPublished()).toEqual(['processed']);
    await ask('accept-new');
    expect([await deliverPublished(), ran]).toEqual([[], ['old', 'new']]);
    expect([
      await deliver(keyed('m1', 'old', own)),
      await deliver(keyed('m3', 'new', own)),
    ]).toEqual(['duplicate', 'duplicate']);
  });

  test('keeps the idempotency key of an accepted replacement', async () => {
    const keys: (string | undefined)[] = [];
    const onRun = (data: string, key?: string) => {
      if (data === 'new') keys.push(key);
      if (keys.length === 1) throw new Error('down');
    };
    const { deliver, upgrade, ask, deliverPublished } = upgradable({ onRun });
    await deliver(keyed('m1', 'old', own));
    await deliver(keyed('m2', 'new', own));
    await ask('accept-new');
    expect(await deliverPublished()).toEqual(['failed']);
    upgrade();
    expect(await deliver(keyed('m4', 'new', own))).toBe('processed');
    expect(keys).toEqual([expect.stringMatching(/^k~[\da-f]{16}$/), keys[0]]);
  });

  test('completes a crashed run of the earlier version if reconcile returns done', async () => {
    const { dieWith, deliver, upgrade } = upgradable({
      effects: 'external',
      reconcile: async () => 'done',
    });
    await dieWith(keyed('m1', 'a', own));
    upgrade();
    expect([await deliver(keyed('m1', 'a', own)), await deliver(keyed('m2', 'a', own))]).toEqual([
      'duplicate',
      'duplicate',
    ]);
  });
});
