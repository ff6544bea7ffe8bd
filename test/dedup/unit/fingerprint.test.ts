import { describe, expect, test } from 'vitest';
import { fingerprintOf } from '../../../src/shared/core/message.ts';
import {
  anyContent,
  decideClaim,
  isReplaced,
  isSameContent,
  keptFingerprint,
} from '../../../src/shared/dedup/decide.ts';
import { claimedBy, type KeyRules } from '../../../src/shared/dedup/identity.ts';
import { createClaimRequests } from '../../../src/shared/dedup/run.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { storedRecord } from '../../support/data/dedup-records.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const known = { fingerprint: 'new', formerFingerprints: () => ['first', 'second'] };

describe('comparing a message with its dedup record', () => {
  test.each<[string, string, boolean]>([
    ['new', 'new', true],
    ['first', 'first', true],
    ['second', 'second', true],
    ['other', 'new', false],
    [anyContent, anyContent, true],
  ])('the stored fingerprint %s yields %s, and matches: %s', (stored, kept, isSame) => {
    expect(isSameContent({ fingerprint: stored }, known)).toBe(isSame);
    expect(keptFingerprint({ fingerprint: stored }, known)).toBe(kept);
  });

  test('any stored fingerprint matches if content is not compared', () => {
    expect(isSameContent({ fingerprint: 'other' }, { fingerprint: anyContent })).toBe(true);
  });

  test.each<[string | null, boolean]>([
    ['new', true],
    ['second', true],
    ['other', false],
    [null, false],
    [anyContent, false],
  ])('a record that supersedes %s marks the message as replaced: %s', (supersedes, replaced) => {
    expect(isReplaced({ supersedes }, known)).toBe(replaced);
  });
});

test('a replacement is not mistaken for the replaced message if content is not compared', () => {
  expect(isReplaced({ supersedes: anyContent }, { fingerprint: anyContent })).toBe(false);
});

describe('a claim', () => {
  const message = testMessage({ data: 'x', attributes: { 'ptk-key': 'k', colour: 'red' } });
  const claimOf = (reading: KeyRules = {}) => {
    const claims = createClaimRequests(
      { consumer: 'c', system: manualSystem() },
      { leaseMs: 500, ttlSeconds: 60, maxAttempts: 0 },
    );
    return claims(claimedBy(message, reading)).claim;
  };

  test('computes former fingerprints only if the current fingerprint does not match', () => {
    const asked: string[] = [];
    const claim = claimOf({
      fingerprintOf: () => 'a'.repeat(64),
      formerFingerprintsOf: ({ messageId }) => [String(asked.push(messageId))],
    });
    expect(isSameContent({ fingerprint: 'a'.repeat(64) }, claim)).toBe(true);
    expect(asked).toEqual([]);
    expect(isSameContent({ fingerprint: 'b'.repeat(64) }, claim)).toBe(false);
    expect(asked).toEqual(['1']);
  });

  test('detects a duplicate of a message that an earlier version committed', () => {
    const done = storedRecord({ state: 'done', fingerprint: fingerprintOf(message) }, 5);
    expect(decideClaim(done, claimOf()).kind).toBe('duplicate');
    expect(
      decideClaim(
        storedRecord(
          { state: 'done', fingerprint: fingerprintOf({ ...message, data: Buffer.of(1) }) },
          5,
        ),
        claimOf(),
      ).kind,
    ).toBe('conflict');
  });
});
