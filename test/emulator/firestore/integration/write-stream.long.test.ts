import { once } from 'node:events';
import grpc from '@grpc/grpc-js';
import { afterAll, describe, expect, test } from 'vitest';
import {
  codeOf,
  embeddedFirestore,
  firestoreDefinition,
  firestoreTargets,
  withRawFirestore,
} from '../../../support/clients/firestore-targets.ts';
import { statement } from '../../../support/clients/targets.ts';

const emulator = await embeddedFirestore();
afterAll(() => emulator.stop());

const counting = (name: string) => ({
  update: { name },
  updateMask: {},
  updateTransforms: [{ fieldPath: 'n', increment: { integerValue: 1 } }],
});

for (const target of firestoreTargets(emulator)) {
  describe.concurrent(`Firestore's write stream: ${target.name}`, () => {
    statement(
      target,
      105,
      'the first request is answered with a token, and each further one is a commit, in their order',
      withRawFirestore(target, async (raw, database) => {
        const writes = [counting(`${database}/documents/c/a`)];
        const answers = await raw('Write', { database }, { writes }, { writes }, {});
        expect(answers.map(({ streamToken }) => Boolean(streamToken?.length))).toEqual([
          true,
          true,
          true,
          true,
        ]);
        const made = (integerValue: string) => ({
          writeResults: [{ transformResults: [{ integerValue }] }],
          commitTime: { seconds: expect.any(String) },
        });
        expect(answers).toMatchObject([
          { writeResults: [] },
          made('1'),
          made('2'),
          { writeResults: [] },
        ]);
        expect(await codeOf(raw('Write', { database, writes }))).toBe('INVALID_ARGUMENT');
      }),
    );

    const refusing = (requestsBehind: number) =>
      withRawFirestore(target, async (raw, database) => {
        const name = `${database}/documents/c/a`;
        const refused = { update: { name: `${name}2` }, currentDocument: { exists: true } };
        const behind = Array(requestsBehind).fill({ writes: [counting(name)] });
        expect(
          await codeOf(
            raw('Write', { database }, { writes: [counting(name), refused] }, ...behind),
          ),
        ).toBe('NOT_FOUND');
        expect(await codeOf(raw('GetDocument', { name }))).toBe('NOT_FOUND');
      });
    statement(
      target,
      105,
      'a refused write ends the stream with its code, and nothing beside it is applied',
      refusing(0),
    );
    statement(target, 105, 'nothing behind a refused write is applied', refusing(1), {
      notApplicable: 'what follows a refused write, which it applies now and then',
    });

    statement(
      target,
      106,
      'a verify holds a commit to its precondition, and changes nothing',
      withRawFirestore(target, async (raw, database) => {
        const name = `${database}/documents/c/a`;
        const verified = (currentDocument: object) =>
          codeOf(raw('Commit', { database, writes: [{ verify: name, currentDocument }] }));
        expect([await verified({ exists: false }), await verified({ exists: false })]).toEqual([
          'OK',
          'OK',
        ]);
        const [first] = await raw('Commit', { database, writes: [counting(name)] });
        const asRead = { updateTime: first?.commitTime };
        expect([
          await verified(asRead),
          await verified(asRead),
          await verified({ exists: false }),
        ]).toEqual(['OK', 'OK', 'ALREADY_EXISTS']);
        await raw('Commit', { database, writes: [counting(name)] });
        expect(await verified(asRead)).toBe('FAILED_PRECONDITION');
      }),
    );
  });
}

test.each(['fail-before', 'answer-lost', 'close-stream'] as const)(
  'the fault %s ends a write stream',
  (kind) =>
    withRawFirestore(emulator.target, async (raw, database) => {
      emulator.faults.add({ kind, rpc: 'Firestore.Write', resource: database, times: 1 });
      expect([
        await codeOf(raw('Write', { database })),
        await codeOf(raw('Write', { database })),
      ]).toEqual(['UNAVAILABLE', 'OK']);
    })(),
);

test.for(['endStreams', 'reset'] as const)(
  '%s ends an open write stream',
  async (end, { onTestFinished }) => {
    const { path, requestSerialize, responseDeserialize } =
      firestoreDefinition.Write as grpc.MethodDefinition<object, object>;
    const client = new grpc.Client(emulator.target.address, grpc.credentials.createInsecure());
    onTestFinished(() => client.close());
    const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    stream.write({ database: 'projects/p/databases/d' });
    await once(stream, 'data');
    emulator[end]();
    expect(await codeOf(once(stream, 'data'))).toBe('UNAVAILABLE');
  },
);
