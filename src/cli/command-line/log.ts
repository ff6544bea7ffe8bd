import { type LogLevel, lineLog } from '../../runtime/context/log.ts';
import { printable } from './printable.ts';

/** A command logs to standard error, beside its own output. */
export const stderrLog = (least: LogLevel, projectId?: string) =>
  lineLog((line) => process.stderr.write(`${printable(line.trimEnd())}\n`), least, projectId);
