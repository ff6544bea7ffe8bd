import { expect, test } from 'vitest';
import { onFirestore, onPostgres } from '../../support/databases/database-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

/** A new object for the same transaction, as the glue code for an ORM creates it. */
const wrap = (transaction: object) =>
  Object.fromEntries(
    (onPostgres ? ['query'] : ['get', 'getAll', 'create', 'set', 'update', 'delete']).map(
      (name) => [name, (...args: unknown[]) => Object(transaction)[name](...args)],
    ),
  ) as never;

async function begin(isNewStream: boolean) {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  await ptk.subscribe('payments', handle);
  const publish = (key: string, transaction?: never) =>
    ptk.publish('payments', { stream: 's', key, text: key }, transaction && { transaction });
  if (!isNewStream) await publish('opened');
  return { ptk, got, publish };
}

if (onPostgres)
  test.each([
    ['the application', true],
    ['the application', false],
    ['the toolkit', true],
    ['the toolkit', false],
  ])(
    'wrappers of a transaction of %s get consecutive sequence numbers (new stream: %s)',
    async (owner, isNewStream) => {
      const { ptk, got, publish } = await begin(isNewStream);
      const published = await (owner === 'the toolkit' ? ptk : userData(ptk)).transaction(
        (client) =>
          Promise.all([
            publish('a', wrap(client)),
            publish('b', wrap(client)),
            publish('c', client as never),
            publish('d', client as never),
          ]),
      );
      const inOrder = published.toSorted(
        (one, other) => Number(one.sequence) - Number(other.sequence),
      );
      expect(inOrder.map(({ sequence }) => sequence)).toEqual(
        isNewStream ? [1, 2, 3, 4] : [2, 3, 4, 5],
      );
      await expect.poll(() => got.slice(-4)).toEqual(inOrder.map(({ key }) => key));
    },
  );

// Firestore only: a transaction there cannot read its own writes, so the second wrapper cannot
// learn the stream's next sequence number.
if (onFirestore)
  test.each([true, false])(
    'wrappers of a transaction never commit a sequence number twice (new stream: %s)',
    async (isNewStream) => {
      const { ptk, publish } = await begin(isNewStream);
      const committing = ptk.firestore.runTransaction(async (transaction) => {
        await publish('a', transaction as never);
        await publish('b', wrap(transaction));
      });
      await expect(committing).rejects.toThrow();
      expect(await publish('c')).toMatchObject({ sequence: isNewStream ? 1 : 2 });
    },
  );
