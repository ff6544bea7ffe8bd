import { describe, expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import type { AnySubscribeOptions, Toolkit } from '../../../../src/connect/api.ts';
import type { BatchTransactionContext } from '../../../../src/connect/batch-api.ts';
import { deadLetter, nack, retry } from '../../../../src/entry/index.ts';
import type { Delivered } from '../../../../src/runtime/context/message.ts';
import { searchSize } from '../../../support/runner/seed.ts';
import { virtualService } from '../../../support/setups/memory-runtimes.ts';

type Context = BatchTransactionContext<FirebaseFirestore.Transaction>;
type Handle = (texts: string[], context: Context, messages: Delivered[]) => unknown;

const range = (count: number, prefix = '') =>
  Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`);
const ofStream = (texts: readonly string[], stream: string) =>
  texts.filter((text) => text.startsWith(stream));

/**
 * Sets up a batch subscriber on a simulated clock. A message's text is also its key. A text that
 * begins with a letter, such as `a3`, belongs to the stream with that letter as its name.
 */
function serviceWith(transaction: boolean, callMs = 5) {
  const service = virtualService({ callMs, redeliverMs: 100 });
  const calls: string[][] = [];
  /** The texts of the messages in each handler call that succeeded and returned nothing. */
  const handled: string[] = [];
  let process = service.start();

  const subscribe = (options: AnySubscribeOptions, handle: Handle = () => {}) => {
    const { ptk, firestore } = process;
    const handler = async (messages: Delivered[], context: Context) => {
      const texts = messages.map((message) => message.text());
      calls.push(texts);
      if (transaction)
        for (const text of texts)
          context.transaction.create(firestore.doc(`rows/${text}`), { call: calls.length });
      const returned = await handle(texts, context, messages);
      if (returned === undefined) handled.push(...texts);
      return returned;
    };
    return service.settled(
      ptk.subscribe(
        'rows',
        handler as never,
        { batch: { size: 10 }, ...options, transaction } as never,
      ),
    );
  };
  const outgoing = (text: string) => ({ key: text, text, stream: /^[a-z]/.exec(text)?.[0] });
  const letters = async () => {
    const keys = [];
    for await (const { key, reason } of process.ptk.deadLetters.list())
      keys.push(`${key} ${reason}`);
    return keys.toSorted();
  };
  return {
    advance: service.advance,
    pause: service.pause,
    settled: service.settled,
    deliver: service.deliver,
    redeliver: service.redeliver,
    unacked: service.unacked,
    keys: service.keys,
    calls,
    handled,
    subscribe,
    process: () => process,
    restart() {
      process.isDead = true;
      process = service.start();
    },
    publish: (texts: readonly string[]) =>
      service.settled(process.ptk.publish('rows', texts.map(outgoing))),
    /**
     * Delivers messages directly, as if another publisher had sent them. The digits at the end of
     * each text become the message's sequence number.
     */
    inject: (texts: readonly string[], keyOf = (text: string) => text) =>
      service.deliver(
        'rows',
        texts.map((text) => {
          const { stream } = outgoing(text);
          const attributes = {
            'ptk-key': keyOf(text),
            ...(stream && { 'ptk-stream': stream, 'ptk-seq': text.slice(1), 'ptk-epoch': '1' }),
          };
          return { data: Buffer.from(text), attributes };
        }),
      ),
    letters: () => service.settled(letters()),
    stored: async (collection: string) =>
      (await service.settled(process.firestore.collection(collection).get())).docs,
  };
}

const failsFor = (bad: string) => (texts: string[]) => {
  if (texts.includes(bad)) throw new Error('refused');
};

describe.each([false, true])('batches with transaction: %s', (transaction) => {
  test.each(['', 'a'])(
    'a full batch starts at once, and the rest after waitMs (stream "%s")',
    async (stream) => {
      const { subscribe, inject, advance, calls, unacked } = serviceWith(transaction);
      const size = searchSize({ usual: 120, search: 500 });
      await subscribe({ batch: { size, waitMs: 3_000 } });
      await inject(range(2 * size + 7, stream));
      await advance(2_900);
      expect(calls.map(({ length }) => length)).toEqual([size, size]);
      await advance(1_000);
      expect(calls.flat()).toEqual(range(2 * size + 7, stream));
      expect([calls.length, unacked()]).toEqual([3, 0]);
    },
  );

  test('separately arriving messages share a batch, grouped by stream and in order', async () => {
    const { subscribe, inject, advance, calls } = serviceWith(transaction);
    await subscribe({});
    for (const text of ['a1', 'b1', '1', 'a3', 'b2', 'a2'])
      await inject([text]).then(() => advance(100));
    await advance(1_000);
    expect(calls).toEqual([['a1', 'a2', 'a3', 'b1', 'b2', '1']]);
  });

  test('duplicates are dropped in the same batch, later, or with another sequence number', async () => {
    const { subscribe, inject, advance, calls, unacked } = serviceWith(transaction);
    await subscribe({});
    const keyOf = (text: string) => (text === 'a3' ? 'a2' : text);
    await inject(['1', '1', '2', 'a1', 'a2', 'a2', 'a3', 'a4'], keyOf);
    await advance(10_000);
    await inject(['1', '3', 'a1', 'a5', '2']);
    await advance(10_000);
    expect(calls.flat().toSorted()).toEqual(['1', '2', '3', 'a1', 'a2', 'a4', 'a5']);
    expect(unacked()).toBe(0);
  });

  test('a message that fails beside a duplicate has used an attempt', async () => {
    const { subscribe, inject, advance, calls } = serviceWith(transaction);
    await subscribe({ retry: { attempts: 1 } }, ([text]) =>
      text === '2' ? Promise.reject(new Error('down')) : undefined,
    );
    await inject(['1']);
    await advance(10_000);
    await inject(['1', '2']);
    await advance(10_000);
    expect(calls).toEqual([['1'], ['2']]);
  });

  test('at most `concurrency` batches run at once, and never two of the same stream', async () => {
    const { subscribe, inject, advance, pause, handled } = serviceWith(transaction);
    const running = new Set<string[]>();
    const seen = { most: 0, overlaps: 0 };
    await subscribe({ concurrency: 3 }, async (texts) => {
      const streams = new Set([...running].flat().map((text) => text[0]));
      if (texts.some((text) => /^[a-z]/.test(text) && streams.has(text[0]))) seen.overlaps += 1;
      seen.most = Math.max(seen.most, running.add(texts).size);
      await pause(200);
      running.delete(texts);
    });
    await inject([...range(37, 'a'), ...range(23, 'b'), ...range(8, 'c'), ...range(60)]);
    await advance(20_000);
    expect(seen).toEqual({ most: 3, overlaps: 0 });
    expect([ofStream(handled, 'a'), ofStream(handled, 'b'), handled.length]).toEqual([
      range(37, 'a'),
      range(23, 'b'),
      128,
    ]);
  });

  test('a failing message is retried alone and dead-lettered; the others use no attempt', async () => {
    const { subscribe, publish, advance, calls, handled, letters, stored } =
      serviceWith(transaction);
    const attempts: string[] = [];
    await subscribe({ retry: { attempts: 2, minMs: 100 } }, (texts, { attempt }) => {
      if (attempt > 1) attempts.push(`${texts} ${attempt}`);
      failsFor('4')(texts);
    });
    await publish(range(10));
    await advance(10_000);
    expect(handled).toEqual(range(10).filter((text) => text !== '4'));
    expect([attempts, await letters()]).toEqual([['4 2'], ['4 attempts']]);
    expect(calls.map(String)).toEqual([
      `${range(10)}`,
      '1,2,3,4,5',
      '1,2,3',
      '4,5',
      '4',
      '5',
      '6,7,8,9,10',
      '4',
    ]);
    expect(await stored('rows')).toHaveLength(transaction ? 9 : 0);
  });

  test('a stream waits for its failed message, while the rest of the batch is handled', async () => {
    const { subscribe, publish, advance, calls, handled, unacked, stored } =
      serviceWith(transaction);
    let isMended = false;
    await subscribe({ batch: { size: 30 }, retry: { minMs: 60_000 } }, (texts) =>
      isMended ? undefined : failsFor('a4')(texts),
    );
    await publish([...range(20, 'a'), ...range(5, 'b'), ...range(5)]);
    await advance(30_000);
    expect(handled.toSorted()).toEqual([...range(5), ...range(3, 'a'), ...range(5, 'b')]);
    isMended = true;
    calls.length = 0;
    await advance(60_000);
    expect(ofStream(handled, 'a')).toEqual(range(20, 'a'));
    // The stored messages that waited behind the failure are handled in batches that double in size
    // again.
    expect(calls.map(({ length }) => length)).toEqual([1, 2, 4, 8, 2]);
    expect([unacked(), await stored('ptk-parked')]).toEqual([0, []]);
  });

  test('a stream that blocks after one attempt handles nothing after the failed message', async () => {
    const { subscribe, publish, advance, handled, settled, process } = serviceWith(transaction);
    await subscribe({ retry: { attempts: 1 } }, failsFor('a4'));
    await publish(range(10, 'a'));
    await advance(30_000);
    expect(handled).toEqual(range(3, 'a'));
    expect(await settled(process().ptk.streams.blocked())).toMatchObject([{ stream: 'a' }]);
  });

  test('a diverted stream publishes the failed and all later messages to the divert topic', async () => {
    const { subscribe, publish, advance, handled, unacked } = serviceWith(transaction);
    const lane: unknown[] = [];
    const publisher = {
      publish: async (_: string, sent: readonly { data: unknown }[]) =>
        sent.map(({ data }) => `${lane.push(`${data}`)}`),
    };
    await subscribe(
      { retry: { attempts: 1 }, fifo: { onPoison: { divert: { publisher, topic: 'lane' } } } },
      failsFor('a4'),
    );
    await publish(range(10, 'a'));
    await advance(30_000);
    expect([handled, lane, unacked()]).toEqual([range(3, 'a'), range(10, 'a').slice(3), 0]);
  });

  test('deadLetter() affects only the bad message; retried dead letters arrive in a batch', async () => {
    const { subscribe, publish, advance, handled, calls, letters, settled, process } =
      serviceWith(transaction);
    const bad = new Set(['a3', '2']);
    await subscribe({}, (texts) =>
      texts.some((text) => bad.has(text)) ? deadLetter('refused', 'no') : undefined,
    );
    await publish([...range(6, 'a'), ...range(4)]);
    await advance(900);
    expect(handled.toSorted()).toEqual(['1', '3', '4', 'a1', 'a2', 'a4', 'a5', 'a6']);
    expect(ofStream(handled, 'a')).toEqual(['a1', 'a2', 'a4', 'a5', 'a6']);
    expect(await letters()).toEqual(['2 refused', 'a3 refused']);
    bad.clear();
    await settled(process().ptk.deadLetters.retry({}));
    await advance(5_000);
    expect([calls.at(-1)?.toSorted(), await letters()]).toEqual([['2', 'a3'], []]);
  });

  test('a message rejected before the handler is dead-lettered, and its stream stays in order', async () => {
    const { subscribe, deliver, advance, calls, letters, unacked } = serviceWith(transaction);
    await subscribe({});
    const early = { 'ptk-deliver-at': '2030-01-01T00:00:00Z' };
    const numbered = (text: string) => ({
      'ptk-key': text,
      'ptk-stream': 'a',
      'ptk-seq': text.slice(1),
      'ptk-epoch': '1',
    });
    const messages = range(7, 'a').map((text) => ({
      data: Buffer.from(text),
      attributes: {
        ...numbered(text),
        ...(text === 'a3' && early),
        ...(text === 'a6' && { 'ptk-tombstone': 'cancelled' }),
      },
    }));
    await deliver('rows', messages);
    await advance(2_000);
    expect([calls.flat(), await letters(), unacked()]).toEqual([
      ['a1', 'a2', 'a4', 'a5', 'a7'],
      ['a3 refused'],
      0,
    ]);
  });

  test('messages that fail the schema are dead-lettered, and the others get parsed values', async () => {
    const { subscribe, process, settled, advance, letters, unacked } = serviceWith(transaction);
    const values: unknown[][] = [];
    await subscribe(
      {
        schema: z.number().transform((n) => n * 2),
        retry: { attempts: 1 },
        fifo: { onPoison: 'deadLetter' },
      },
      (_texts, _context, messages) => {
        values.push(messages.map(({ value }) => value));
      },
    );
    const ofOneStream = [1, 'x', 3, 4].map((json) => ({ key: `a${json}`, stream: 'a', json }));
    await settled(
      process().ptk.publish('rows', [
        ...ofOneStream,
        { key: 'y', json: 'y' },
        { key: '5', json: 5 },
      ]),
    );
    await advance(2_000);
    expect([values.flat().filter((value) => value !== 10), values.flat().length]).toEqual([
      [2, 6, 8],
      4,
    ]);
    expect([await letters(), unacked()]).toEqual([['ax malformed', 'y malformed'], 0]);
  });

  test.each([
    ['retry()', () => retry({ delayMs: 600_000 })],
    ['a nack with a long wait', () => nack('inProgress', 600_000)],
  ])('%s applies to the whole batch, without a split or a counted attempt', async (_, verdict) => {
    const { subscribe, publish, advance, calls, handled, unacked } = serviceWith(transaction);
    const attempts = new Set<number>();
    await subscribe(
      { retry: { attempts: 1 } },
      (_texts, { attempt }) =>
        attempts.add(attempt) && (calls.length === 1 ? verdict() : undefined),
    );
    await publish([...range(5, 'a'), ...range(5)]);
    await advance(590_000);
    expect([calls.length, unacked()]).toEqual([1, 0]);
    await advance(20_000);
    expect([calls.length, handled.length, ofStream(handled, 'a'), [...attempts]]).toEqual([
      2,
      10,
      range(5, 'a'),
      [1],
    ]);
  });

  test('parked messages come in full batches once their gap is closed', async () => {
    const { subscribe, inject, advance, calls, stored } = serviceWith(transaction);
    await subscribe({ batch: { size: 100 } });
    await inject(range(200, 'a').slice(1));
    await advance(30_000);
    expect([calls, (await stored('ptk-parked')).length]).toEqual([[], 199]);
    await inject(['a1']);
    await advance(10_000);
    expect(calls.flat()).toEqual(range(200, 'a'));
    expect([calls.map(({ length }) => length), await stored('ptk-parked')]).toEqual([
      [100, 100],
      [],
    ]);
  });

  test('the next messages of a stream wait for a slow batch in memory', async () => {
    const { subscribe, inject, advance, calls, pause, stored } = serviceWith(transaction);
    await subscribe({}, () => pause(20_000));
    await inject(range(30, 'a'));
    await advance(15_000);
    expect(await stored('ptk-parked')).toEqual([]);
    await advance(60_000);
    expect(calls.map(({ length }) => length)).toEqual([10, 10, 10]);
  });

  test('close handles a partial batch at once', async () => {
    const { subscribe, publish, advance, handled, unacked, process, settled } =
      serviceWith(transaction);
    await subscribe({ batch: { size: 10, waitMs: 600_000 }, pull: { closeTimeoutMs: 1_000 } });
    await publish(['a1', 'a2', '1']);
    await advance(1_000);
    expect(handled).toEqual([]);
    await settled(process().ptk.close());
    expect([handled.toSorted(), unacked()]).toEqual([['1', 'a1', 'a2'], 0]);
  });

  test('after a crash in the handler the next process handles every message, those of a stream in order', async () => {
    const { subscribe, publish, advance, handled, restart, redeliver, unacked, stored } =
      serviceWith(transaction);
    await subscribe({}, () => new Promise(() => {}));
    await publish([...range(6, 'a'), ...range(4)]);
    await advance(500);
    restart();
    await subscribe({});
    redeliver();
    await advance(200_000);
    expect([handled.length, ofStream(handled, 'a'), unacked()]).toEqual([10, range(6, 'a'), 0]);
    expect(await stored('rows')).toHaveLength(transaction ? 10 : 0);
  });

  test('a process that has lost a stream does not hand the rest of a split batch to its handler', async () => {
    const { subscribe, publish, advance, calls, pause, process, settled } =
      serviceWith(transaction);
    await subscribe({ fifo: { leaseMs: 3_000 } }, async (texts) => {
      if (calls.length === 1) await pause(5_000);
      if (calls.length === 1) failsFor('a1')(texts);
    });
    await publish([...range(6, 'a'), ...range(4)]);
    await advance(500);
    await settled(process().ptk.streams.reset('rows', 'a', { to: 7, force: true }));
    await advance(30_000);
    expect(calls.slice(1).flat().toSorted()).toEqual(range(4));
  });
});

test('after waitMs, a batch waits for pending claims but not for duplicates', async () => {
  const { subscribe, inject, advance, calls } = serviceWith(false, 400);
  await subscribe({ batch: { size: 10, waitMs: 500 } });
  await inject(['1']);
  await advance(800);
  await inject(['1', '2']);
  await advance(200);
  await inject(['3']);
  await advance(300);
  expect(calls).toEqual([['1', '2']]);
});

test('a stream stays in order when its claims complete out of order', async () => {
  const { subscribe, inject, advance, calls, process, pause } = serviceWith(false);
  await subscribe({});
  let claims = 0;
  process().afterCall = (what) => what.includes('ptk-dedup') && ++claims === 1 && pause(100);
  await inject(range(3, 'a'));
  await advance(2_000);
  expect(calls).toEqual([range(3, 'a')]);
});

describe('a batch in a transaction', () => {
  const mixed = [...range(3, 'a'), ...range(3, 'b'), ...range(4)];
  const isOfBatch = (what: string) => what.includes('commit') && what.includes('rows/');

  test('commits its writes, dedup records and cursors in one commit', async () => {
    const { subscribe, publish, advance, process } = serviceWith(true);
    const commits: string[] = [];
    process().afterCall = (what) => void (isOfBatch(what) && commits.push(what));
    await subscribe({});
    await publish(mixed);
    await advance(2_000);
    const counts = ['rows/', 'ptk-dedup/', 'ptk-cursors/'].map(
      (name) => String(commits[0]).split(name).length - 1,
    );
    expect([commits.length, counts]).toEqual([1, [10, 10, 2]]);
  });

  test.each([[mixed], [range(10)]])(
    'does not run again if the response to its commit is lost',
    async (texts) => {
      const { subscribe, publish, advance, process, calls, unacked, letters } = serviceWith(true);
      process().afterCall = (what) => {
        if (isOfBatch(what)) throw Object.assign(new Error('no answer'), { code: 4 });
      };
      await subscribe({ retry: { attempts: 1 } });
      await publish(texts);
      await advance(30_000);
      expect([calls.length, unacked(), await letters()]).toEqual([1, 0, []]);
    },
  );

  test('is split if the database refuses the write for one message', async () => {
    const { subscribe, publish, advance, process, settled, letters, stored } = serviceWith(true);
    await settled(process().firestore.doc('rows/2').create({}));
    await subscribe({ retry: { attempts: 1 } });
    await publish(mixed);
    await advance(30_000);
    expect([await letters(), (await stored('rows')).length]).toEqual([['2 attempts'], 10]);
  });

  test('sends messages whose keys do not depend on how the batch is split', async () => {
    const { subscribe, publish, advance, keys } = serviceWith(true);
    await subscribe({ retry: { attempts: 1 } }, async (texts, { send }, messages) => {
      for (const message of messages)
        for (const text of ['first', 'second']) await send({ topic: 'receipts', text }, message);
      failsFor('3')(texts);
    });
    await publish(mixed);
    await advance(30_000);
    const expected = mixed.flatMap((key) => (key === '3' ? [] : [`${key}>0`, `${key}>1`]));
    expect(keys().slice(mixed.length).toSorted()).toEqual(expected.toSorted());
  });

  test('rejects a send without a source message, even if not awaited, and names the fix', async () => {
    const { subscribe, publish, advance, stored } = serviceWith(true);
    let sent: Promise<unknown> | undefined;
    await subscribe({ retry: { attempts: 1 } }, (_, { send }) => {
      sent = send({ topic: 'receipts', text: 'r' }, undefined as never);
    });
    await publish(range(2));
    await advance(5_000);
    await expect(sent).rejects.toThrow('call send({ topic, … }, message)');
    expect(await stored('rows')).toEqual([]);
  });
});

describe('the option batch', () => {
  test.each([
    [{ batch: { size: 0 } }, 'batch.size is 0; it must be a whole number from 1 to 5000'],
    [{ batch: { waitMs: -1 } }, 'batch.waitMs is -1; it must be a whole number from 0 to 600000'],
    [{ batch: 500 }, 'batch is 500; it must be an object with any of size, waitMs'],
    [{ batch: {}, fifo: { commitEvery: 5 } }, 'remove fifo.commitEvery'],
  ])('refuses %j', async (options, text) => {
    await expect(serviceWith(false).subscribe(options as never)).rejects.toThrow(text);
  });

  test('the type of a batch handler has an array of messages and a context without send', () => {
    const use = (ptk: Toolkit) => [
      ptk.subscribe(
        'a',
        (messages, context) => [
          expectTypeOf(messages).toEqualTypeOf<Delivered[]>(),
          expectTypeOf(context).not.toHaveProperty('send'),
        ],
        {
          batch: {},
        },
      ),
      ptk.subscribe(
        'a',
        (messages, { send }) => messages.map((one) => send({ topic: 't', text: '' }, one)),
        {
          batch: {},
          transaction: true,
        },
      ),
      ptk.subscribe('a', (message) => message.text(), { transaction: true }),
      ptk
        .topic('t', { schema: z.number() })
        .subscribe('a', ([one]) => expectTypeOf(one?.value).toEqualTypeOf<number | undefined>(), {
          batch: {},
        }),
      ptk.subscribe('a', ([one]) => expectTypeOf(one?.value).toEqualTypeOf<string | undefined>(), {
        schema: z.string(),
        batch: {},
        transaction: true,
      }),
      // @ts-expect-error a handler of single messages
      ptk.subscribe('a', (message: Delivered) => message.text(), { batch: {} }),
    ];
    expectTypeOf(use).toBeFunction();
  });
});

describe.each([false, true])(
  'a batch handler that returns an array (transaction: %s)',
  (transaction) => {
    const refusing = (bad: string) => (text: string) =>
      text === bad ? deadLetter('refused', 'on purpose') : undefined;
    const forms: Record<string, (bad: string) => Handle> = {
      verdicts: (bad) => (texts) => texts.map(refusing(bad)),
      promises: (bad) => (texts) => texts.map(async (text) => refusing(bad)(text)),
      'settled promises': (bad) => (texts) => Promise.allSettled(texts.map(refusing(bad))),
      'verdicts for messages that it has sorted': (bad) => (_, __, messages) =>
        messages.reverse().map(({ key }) => refusing(bad)(key)),
      'verdicts for its failures only': (bad) => (texts) =>
        texts.map(refusing(bad)).filter(Boolean),
    };

    test.each(Object.keys(forms).flatMap((form) => ['', 'a'].map((stream) => [form, stream])))(
      'of %s dead-letters only the refused message (stream "%s")',
      async (form, stream) => {
        const { subscribe, inject, advance, letters, stored, unacked } = serviceWith(transaction);
        await subscribe({}, forms[form]?.(`${stream}2`));
        await inject(range(4, stream));
        await advance(10_000);
        expect([await letters(), unacked()]).toEqual([[`${stream}2 refused`], 0]);
        expect((await stored('rows')).map(({ id }) => id).sort()).toEqual(
          transaction ? [1, 3, 4].map((n) => `${stream}${n}`) : [],
        );
      },
    );

    test('with a rejection from Promise.allSettled fails that message', async () => {
      const { subscribe, inject, advance, letters, stored } = serviceWith(transaction);
      await subscribe({ retry: { attempts: 1 } }, (texts) =>
        Promise.allSettled(texts.map(async (text) => failsFor('2')([text]))),
      );
      await inject(range(3));
      await advance(10_000);
      expect(await letters()).toEqual(['2 attempts']);
      expect((await stored('rows')).map(({ id }) => id).sort()).toEqual(
        transaction ? ['1', '3'] : [],
      );
    });

    test('with more verdicts than messages fails', async () => {
      const { subscribe, inject, advance, letters } = serviceWith(transaction);
      await subscribe({ retry: { attempts: 1 } }, () => [undefined, retry({ delayMs: 1 })]);
      await inject(['1']);
      await advance(10_000);
      expect(await letters()).toEqual(['1 attempts']);
    });
  },
);

test('a verdict caused by another message’s rolled-back work is ignored', async () => {
  const { subscribe, inject, advance, letters } = serviceWith(true);
  await subscribe({}, (texts) =>
    texts.map(() => texts.includes('2') && deadLetter('refused', 'the transaction is aborted')),
  );
  await inject(range(3));
  await advance(10_000);
  expect(await letters()).toEqual(['2 refused']);
});
