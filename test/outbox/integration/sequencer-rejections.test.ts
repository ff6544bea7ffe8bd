import { FieldValue } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { entryIdOf } from '../../../src/shared/outbox/store.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const other = (key: string) => draft(key, { data: 'other' });
const outcomeOf = (call: Promise<{ readonly sequence: number }>) =>
  call.then(
    ({ sequence }) => sequence,
    ({ code }) => code,
  );

describe.concurrent.each(['outbox', 'compact'] as const)('a sequencer in mode %s', (mode) => {
  test('rejects different data under a used key, and treats different attributes as a retry', async () => {
    const { sequencer, publisher } = sequencing(databases, system);
    const { publish, flush } = sequencer({ mode });
    const together = [draft('a'), other('a'), draft('b')].map((one) => outcomeOf(publish(one)));
    expect(await Promise.all(together)).toEqual([1, 'KEY_CONFLICT', 2]);
    expect(await outcomeOf(sequencer({ mode }).publish(other('a')))).toBe('KEY_CONFLICT');
    await flush();
    expect(await outcomeOf(publish(other('a')))).toBe('KEY_CONFLICT');
    expect(
      await outcomeOf(publish(draft('a', { attributes: { traceparent: 'new', requestId: '2' } }))),
    ).toBe(1);
    expect(publisher.published.map(({ message }) => message.data.toString())).toEqual(['a', 'b']);
  });

  test('fails only the message that the topic rejects, and marks its entry dead', async () => {
    const { sequencer, publisher, entries } = sequencing(databases, system);
    const refusal = new ToolkitError('REFUSED', 'schema');
    publisher.refusal = (_, messages) =>
      messages.some(({ data }) => data.toString() === 'bad') ? refusal : undefined;
    const { publish, flush } = sequencer({ mode });
    expect(
      await Promise.all(['a', 'bad', 'c'].map((key) => outcomeOf(publish(draft(key))))),
    ).toEqual([1, 'REFUSED', 3]);
    await flush();
    const sent = publisher.published.map(({ message: { attributes } }) => [
      attributes['ptk-seq'],
      attributes['ptk-tombstone'],
    ]);
    expect(sent.sort()).toEqual([
      ['1', undefined],
      ['2', 'refused'],
      ['3', undefined],
    ]);
    expect((await entries()).map(({ seq, state }) => `${seq} ${state}`).sort()).toEqual([
      '1 published',
      '2 dead',
      '3 published',
    ]);
  });
});

test('a transaction refuses other data under a key that is in its own list, or that a relay has published', async () => {
  const { sequencer, leases, db } = sequencing(databases, system);
  const publish = (...drafts: ReturnType<typeof draft>[]) =>
    db.runTransaction((transaction) => sequencer().publishWithin(transaction, drafts));
  await expect(publish(draft('a'), other('a'))).rejects.toMatchObject({ code: 'KEY_CONFLICT' });
  await publish(draft('a'));
  await sequencer({ leases }).flush('s');
  await expect(publish(other('a'))).rejects.toMatchObject({ code: 'KEY_CONFLICT' });
  expect(await publish(draft('a'))).toMatchObject([{ sequence: 1, messageId: 'm1' }]);
});

test('an entry of an earlier version has no fingerprint, and matches any data', async () => {
  const { sequencer, db } = sequencing(databases, system);
  const { publish, flush } = sequencer();
  await publish(draft('a'));
  await flush();
  await db
    .doc(`ptk-outbox/${entryIdOf({ stream: 's', key: 'a' })}`)
    .update({ fingerprint: FieldValue.delete() });
  expect(await outcomeOf(publish(other('a')))).toBe(1);
});
