import { styleText } from 'node:util';
import type { Log } from '../../shared/core/ports.ts';
import { printable } from '../../shared/core/printable.ts';

const levels = ['debug', 'info', 'warn', 'error'] as const;
export type LogLevel = (typeof levels)[number];

function logOf(
  least: LogLevel,
  write: (level: LogLevel, fields: object, text: string) => void,
): Log {
  const at = (level: LogLevel) =>
    levels.indexOf(level) < levels.indexOf(least) ? () => {} : write.bind(undefined, level);
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/**
 * Logs one JSON line per event, with the fields that Cloud Logging reads.
 * @param projectId the project of the traces; if given, a line with a `traceId` is linked to its
 * trace
 */
export function lineLog(
  write: (line: string) => void,
  least: LogLevel = 'info',
  projectId?: string,
): Log {
  return logOf(least, (level, fields, text) => {
    const severity = level === 'warn' ? 'WARNING' : level.toUpperCase();
    const { traceId, ...rest } = fields as { readonly traceId?: unknown };
    const linked =
      projectId && typeof traceId === 'string'
        ? { ...rest, 'logging.googleapis.com/trace': `projects/${projectId}/traces/${traceId}` }
        : fields;
    write(`${printable(JSON.stringify({ severity, message: text, ...linked }))}\n`);
  });
}

/** Adds `common` to the fields of every entry. */
export function withFields(log: Log, common: object): Log {
  return logOf('debug', (level, fields, text) => log[level]({ ...common, ...fields }, text));
}

const colours = { debug: 'dim', info: 'cyan', warn: 'yellow', error: 'red' } as const;

/**
 * Logs human-readable lines: time, level, message and fields, followed by the stack trace if there
 * is one.
 */
export function terminalLog(write: (text: string) => void, least: LogLevel = 'info'): Log {
  return logOf(least, (level, fields, text) => {
    const { stack_trace: trace, ...rest } = fields as { readonly stack_trace?: string };
    const pairs = Object.entries(rest).flatMap(([name, value]) =>
      value === undefined ? [] : [`${name}=${formatValue(value)}`],
    );
    const time = new Date().toTimeString().slice(0, 8);
    const line = [
      styleText('dim', time),
      styleText(colours[level], level.padEnd(5)),
      printable(text),
      styleText('dim', printable(pairs.join(' '))),
    ].join(' ');
    write(
      `${line.trimEnd()}\n${trace === undefined ? '' : `${styleText('dim', printableLines(trace))}\n`}`,
    );
  });
}

const printableLines = (text: string): string => text.split('\n').map(printable).join('\n');

/** Simple strings without white space need no quotes. */
const formatValue = (value: unknown): string =>
  typeof value === 'string' && /^[\w./:@%+-]+$/.test(value) ? value : (JSON.stringify(value) ?? '');
