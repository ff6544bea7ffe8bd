import type { Cursor, Recent } from '../../fifo/cursor.ts';

// Postgres compresses every write of a row above 2 kB, which costs more than the rest of the write. So a
// cursor's row packs its older `recent` entries into one text (**wire**, protocol 9.1). The text is a
// field of the next entry, so a release that does not know it drops both together.

type Packed = Recent & { readonly earlier?: string };

const unpackedCount = 5;

export function packedJsonOf(cursor: Cursor): string {
  const { recent } = cursor;
  const next = recent?.at(-unpackedCount);
  if (!next || recent.length === unpackedCount) return JSON.stringify(cursor);
  const textOf = ({ seq, key, originMs, content = '', publishedMs }: Recent) =>
    `${next.seq - seq} ${key} ${content} ${next.originMs - originMs}${publishedMs === undefined ? '' : ` ${publishedMs - originMs}`}`;
  const earlier = recent.slice(0, -unpackedCount).map(textOf).join();
  return JSON.stringify({
    ...cursor,
    recent: [{ ...next, earlier }, ...recent.slice(1 - unpackedCount)],
  });
}

export function unpacked(cursor: Cursor): Cursor {
  const first: Packed | undefined = cursor.recent?.[0];
  if (typeof first?.earlier !== 'string') return cursor;
  const { earlier, ...next } = first;
  const entries = earlier.split(',').map((text): Recent => {
    const [distance, key = '', content, ageMs, laterMs] = text.split(' ');
    const originMs = next.originMs - Number(ageMs);
    return {
      seq: next.seq - Number(distance),
      key,
      originMs,
      ...(laterMs && { publishedMs: originMs + Number(laterMs) }),
      ...(content && { content }),
    };
  });
  return { ...cursor, recent: [...entries, next, ...cursor.recent.slice(1)] };
}
