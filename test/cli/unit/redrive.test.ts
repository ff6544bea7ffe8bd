import { describe, expect, test } from 'vitest';
import { isChosen, redriveCommandOf } from '../../../src/cli/redrive/input.ts';
import { jsonOf, listHeader, listRowOf } from '../../../src/cli/redrive/table.ts';
import { parseDeadLetter } from '../../../src/shared/failures/redrive/parse.ts';
import { givenUp } from '../../support/data/given-up-messages.ts';
import { invocationOf } from '../../support/data/invocation.ts';

const publishedMs = Date.UTC(2026, 0, 1);
const minute = 60_000;
const letter = (attributes = {}) => ({
  ackId: 'a',
  messageId: '17',
  message: givenUp('secret payload', attributes),
});

describe('a dead letter that is listed', () => {
  test('shows reason, source, age, attempts and key, and no payload', () => {
    expect(listHeader).toBe(
      'message id            reason          source                    age    attempts  key                               detail',
    );
    expect(listRowOf(parseDeadLetter(letter({ 'ptk-key': 'k' })), publishedMs + 90 * minute)).toBe(
      '17                    deliveries      test                      1h     5         k                                 ',
    );
  });

  test.each([
    [59_999, '59s'],
    [60_000, '1m'],
    [86_399_999, '23h'],
    [86_400_000, '1d'],
    [-5, '0s'],
  ])('of %i ms has the age %s', (ageMs, age) => {
    expect(listRowOf(parseDeadLetter(letter()), publishedMs + ageMs)).toContain(` ${age} `);
  });

  test('shows the consumer’s detail, with control characters replaced', () => {
    const attributes = {
      'ptk-dead-reason': 'skipped',
      'ptk-dead-detail': 'number 2\u009b2J',
      'ptk-dead-source': 'projects/p/subscriptions/s',
    };
    expect(listRowOf(parseDeadLetter(letter(attributes)), publishedMs)).toMatch(
      /^17 +skipped +s +0s .* {2}number 2\uFFFD2J$/,
    );
  });

  test('keeps a custom reason, and treats its sequence number as consumed', () => {
    const info = parseDeadLetter(letter({ 'ptk-dead-reason': 'no-customer\u009b' }));
    expect(info.isSequenceConsumed).toBe(true);
    expect(listRowOf(info, publishedMs)).toMatch(/^17 +no-customer\uFFFD /);
  });

  test('is one line of JSON, with control characters escaped', () => {
    const line = jsonOf(
      parseDeadLetter(letter({ 'ptk-key': 'k\u009b\u202e\u{e0001} é' })),
      publishedMs + 5,
      'accepted',
    );
    expect(line).toMatch(/"k\\u009b\\u202e\\udb40\\udc01 é"/);
    expect(JSON.parse(line)).toEqual({
      letter: {
        messageId: '17',
        reason: 'deliveries',
        source: 'projects/test/subscriptions/test',
        key: 'k\u009b\u202e\u{e0001} é',
        firstPublishedAt: '2026-01-01T00:00:00.000Z',
        ageMs: 5,
        attempts: 5,
        detail: '',
        outcome: 'accepted',
      },
    });
  });
});

describe('redrive', () => {
  const found = parseDeadLetter(letter({ 'ptk-key': 'k' }));
  test.each<[string[], boolean]>([
    [[], true],
    [['--reason', 'deliveries'], true],
    [['--reason', 'no-customer'], false],
    [['--reason', 'skipped', '--reason', 'deliveries'], true],
    [['--reason', 'skipped'], false],
    [['--source', 'test'], true],
    [['--source', 'projects/test/subscriptions/test'], true],
    [['--source', 'est'], false],
    [['--key', 'k'], true],
    [['--key', 'other'], false],
    [['--older-than', '10m'], true],
    [['--older-than', '601s'], false],
    [['--older-than', '9 minutes 30 seconds'], true],
    [['--key', 'k', '--reason', 'skipped'], false],
  ])('%j selects a ten-minute-old dead letter: %s', (flags, chosen) => {
    const { choice } = redriveCommandOf(
      invocationOf('redrive', ['--subscription', 'dead', '--list', ...flags]),
    );
    expect(isChosen(choice, found, publishedMs + 10 * minute)).toBe(chosen);
  });

  test.each<[string[], RegExp]>([
    [
      ['--list', '--as', 'keep-old'],
      /^--list changes nothing and cannot be combined with --as; --dry-run shows what --as would do$/,
    ],
    [['--list', '--reason', ''], /--reason/],
    [
      ['--list', '--older-than', '2'],
      /^--older-than is "2"; it must be a duration with its unit, such as 90s, 1h30m or 2d$/,
    ],
  ])('%j is refused with one sentence', (flags, sentence) => {
    expect(() =>
      redriveCommandOf(invocationOf('redrive', ['--subscription', 'dead', ...flags])),
    ).toThrow(sentence);
  });
});
