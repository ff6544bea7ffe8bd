import { expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { sharedPublisher } from '../../../src/shared/outbox/shared-publisher.ts';

function topics() {
  const calls: string[] = [];
  const publisher = sharedPublisher(
    {
      async publish(topic, messages) {
        const texts = messages.map(({ data }) => String(data));
        if (texts.includes('bad')) throw new ToolkitError('REFUSED', 'bad');
        calls.push(`${topic}: ${texts.join(' ')}`);
        return texts.map((text) => `id-${text}`);
      },
    },
    { nowMs: () => 0 },
  );
  const publish = (topic: string, texts: string[], more = {}) =>
    publisher
      .publish(
        topic,
        texts.map((text) => ({ data: Buffer.from(text), attributes: {}, ...more })),
      )
      .catch(({ code }) => code);
  return { calls, publish };
}

test('unordered requests for one topic share a call, and each gets its own message ids', async () => {
  const { calls, publish } = topics();
  const ordered = { orderingKey: 'k' };
  const all = [
    publish('t', ['a', 'b']),
    publish('u', ['c']),
    publish('t', ['d'], ordered),
    publish('t', ['e']),
  ];
  expect(await Promise.all(all)).toEqual([['id-a', 'id-b'], ['id-c'], ['id-d'], ['id-e']]);
  expect(calls.toSorted()).toEqual(['t: a b e', 't: d', 'u: c']);
});

test('a rejected request fails entirely, without affecting other requests', async () => {
  const { calls, publish } = topics();
  const all = [publish('t', ['a']), publish('t', ['b', 'bad']), publish('t', ['c'])];
  expect(await Promise.all(all)).toEqual([['id-a'], 'REFUSED', ['id-c']]);
  expect(calls.toSorted()).toEqual(['t: a', 't: c']);
});
