import { styleText } from 'node:util';
import type { Log } from '../shared/core/ports.ts';

const levels = ['debug', 'info', 'warn', 'error'] as const;
export type LogLevel = (typeof levels)[number];

/**
 * One JSON line an event, in the fields that Cloud Logging reads.
 * @param projectId whose traces a `traceId` belongs to: then the line stands beside its trace
 */
export function lineLog(write: (line: string) => void, least: LogLevel = 'info', projectId?: string): Log {
  const at = (level: LogLevel) => (fields: object, text: string) => {
    if (levels.indexOf(level) < levels.indexOf(least)) return;
    const severity = level === 'warn' ? 'WARNING' : level.toUpperCase();
    write(`${JSON.stringify({ severity, message: text, ...traced(fields, projectId) })}\n`);
  };
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

function traced(fields: object, projectId: string | undefined): object {
  const { traceId, ...rest } = fields as { readonly traceId?: unknown };
  if (!projectId || typeof traceId !== 'string') return fields;
  return { ...rest, 'logging.googleapis.com/trace': `projects/${projectId}/traces/${traceId}` };
}

const colours = { debug: 'dim', info: 'cyan', warn: 'yellow', error: 'red' } as const;

/** A line for people: time, level, text, fields; below it where an error was thrown. */
export function terminalLog(write: (text: string) => void, least: LogLevel = 'info'): Log {
  const at = (level: LogLevel) => (fields: object, text: string) => {
    if (levels.indexOf(level) < levels.indexOf(least)) return;
    const { stack_trace: trace, ...rest } = fields as { readonly stack_trace?: string };
    const told = Object.entries(rest).flatMap(([name, value]) => (value === undefined ? [] : [`${name}=${shown(value)}`]));
    const time = new Date().toTimeString().slice(0, 8);
    const line = [styleText('dim', time), styleText(colours[level], level.padEnd(5)), text, styleText('dim', told.join(' '))].join(' ');
    write(`${line.trimEnd()}\n${trace === undefined ? '' : `${styleText('dim', printable(trace))}\n`}`);
  };
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** What an error quotes could clear the screen. */
const printable = (text: string): string => text.replace(/[^\P{Cc}\n]/gu, '·');

/** A text without white space needs no quotes. */
const shown = (value: unknown): string =>
  typeof value === 'string' && /^[\w./:@%+-]+$/.test(value) ? value : (JSON.stringify(value) ?? '');
