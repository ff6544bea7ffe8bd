import { Firestore } from '@google-cloud/firestore';
import { hash, keyHashOf } from '../../../src/shared/core/message.ts';
import { consumer, project, type Sample } from './incident.ts';

/** The forms in which a name appears in ids and records, the longest first. */
const formsOf = (name: string) => [hash(name), hash(`${consumer}~${name}`), keyHashOf(name), name];

function withTexts(value: unknown, change: (text: string) => string): unknown {
  if (typeof value === 'string') return change(value);
  if (Array.isArray(value)) return value.map((item) => withTexts(item, change));
  if (Object(value).constructor !== Object || !value) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, member]) => [name, withTexts(member, change)]),
  );
}

/** Copies every document that names a sample, with the name and the hashes of each copy. */
export async function multiplyInFirestore(samples: readonly Sample[]): Promise<void> {
  const db = new Firestore({ projectId: project });
  const writer = db.bulkWriter({ throttling: false });
  for (const collection of await db.listCollections())
    for (const document of (await collection.get()).docs) {
      const [id, data] = [document.id, document.data()];
      const whole = id + JSON.stringify(data);
      const sample = samples.find(({ kind }) =>
        formsOf(`${kind}-0`).some((form) => whole.includes(form)),
      );
      if (!sample) continue;
      const old = formsOf(`${sample.kind}-0`);
      for (let n = 1; n < sample.count; n++) {
        const forms = formsOf(`${sample.kind}-${n}`);
        const renamed = (text: string) =>
          forms.reduce((changed, form, index) => changed.replaceAll(old[index] ?? '', form), text);
        const copyId = renamed(id) === id ? hash(id + n).slice(0, id.length) : renamed(id);
        void writer.set(collection.doc(copyId), withTexts(data, renamed) as typeof data);
        if (n % 1_000 === 0) await writer.flush();
      }
    }
  await writer.close();
  await db.terminate();
}
