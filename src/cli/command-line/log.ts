import { type LogLevel, lineLog, terminalLog } from '../../runtime/context/log.ts';

const write = (text: string) => void process.stderr.write(text);

/** A command logs to standard error, beside its own output: text on a terminal, otherwise JSON. */
export const stderrLog = (least: LogLevel, projectId?: string) =>
  process.stderr.isTTY ? terminalLog(write, least) : lineLog(write, least, projectId);
