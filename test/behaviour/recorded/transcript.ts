import { startMs, type Timeline } from './timeline.ts';

/** The fields that a recording shows, unless they are empty or have their usual value. */
const shownFields =
  `state last seq epoch started attempts failures crashes deferrals phase name reason
  blocked wait forMs untilMs givenUp skipped isQueued isCopy leaseMs dueAtMs waitsUntilMs record records
  cursor cursors parked park unpark conflict source restore isRestore isConfirmed round replay isFinal`.split(
    /\s+/,
  );
const usualValues: Record<string, number> = { epoch: 1, leaseMs: 60_000 };

const seconds = (ms: number): string => `${Math.round(ms) / 1_000}s`;

const isEmpty = (value: unknown) => !value || (Array.isArray(value) && value.length === 0);

function formatObject(value: Record<string, unknown>): string {
  if (value.attributes) return `<${Object(value.attributes).name ?? 'message'}>`;
  if (value.record) return format(value.record);
  if (Object.keys(value).join() === 'version') return 'ok';
  const fields = shownFields
    .filter((name) => !isEmpty(value[name]) && value[name] !== usualValues[name])
    .map((name) => `${name}=${format(value[name])}`);
  if (value.consumer && value.stream && value.stream !== 's') fields.unshift(String(value.stream));
  if (value.origin && value.stamp) fields.push(`stamp=${format(Number(value.stamp) / 1_000)}`);
  if (value.runId) fields.unshift('run');
  if (value.retrying) fields.push('retrying');
  return `{${fields.join(' ')}}`;
}

/**
 * Formats a value for a recording, without versions and run ids. Times are shown relative to the
 * start of the scenario.
 */
export function format(value: unknown): string {
  if (value === undefined || value === null) return 'none';
  if (Array.isArray(value)) return `[${value.map(format).join(' ')}]`;
  if (typeof value === 'object') return formatObject({ ...value });
  if (typeof value === 'number' && value > startMs / 2) return `@${seconds(value - startMs)}`;
  return String(value);
}

/**
 * Collapses a poll, which is the same call with the same result at several times, into one line.
 */
const foldPolls = (text: string): string =>
  text.replace(/^(.+)((?:\n@\S+\n\1$)+)/gm, (_, line: string, repeats: string) => {
    const instants = repeats.match(/^@\S+/gm) ?? [];
    return `${line} (and ${instants.length} more until ${instants.at(-1)})`;
  });

const counted = ['store calls', 'database requests', 'handler calls', 'acks', 'nacks'] as const;

export type Transcript = ReturnType<typeof createTranscript>;

/** The lines and the operation counts of one scenario. */
export function createTranscript(time: Timeline) {
  const lines: { text: string }[] = [];
  const operations: string[] = [];
  let shownMs = startMs;
  return {
    count: (operation: (typeof counted)[number]) => void operations.push(operation),
    /** @returns a function that appends to the line, for a result that comes later */
    add(text: string) {
      if (time.nowMs() !== shownMs) lines.push({ text: format(time.nowMs()) });
      shownMs = time.nowMs();
      const line = { text };
      lines.push(line);
      return (more: string) => {
        // Finds an ack or nack that was recorded while this call was pending. The line then shows
        // that the ack or nack did not wait for the call.
        const verdict = lines
          .slice(lines.indexOf(line))
          .findLast(({ text }) => /^. N?ACK/.test(text));
        line.text += verdict ? `${more} (after ${verdict.text})` : more;
      };
    },
    clear() {
      lines.length = 0;
      operations.length = 0;
    },
    /** Hashes are numbered in the order of their first appearance. */
    recording() {
      const hashes = new Map<string, string>();
      const totals = counted.map(
        (name) => `${name} ${operations.filter((operation) => operation === name).length}`,
      );
      const events = lines
        .map(({ text }) => text)
        .join('\n')
        .replaceAll('orders~', '~')
        .replace(/\bid-\d+/g, 'ID')
        .replace(/[\w-]{32,}/g, (hash) => {
          if (!hashes.has(hash)) hashes.set(hash, `#${hashes.size + 1}`);
          return String(hashes.get(hash));
        });
      return { totals: totals.join(', '), events: foldPolls(events) };
    },
  };
}
