import { once } from 'node:events';
import { connect } from 'node:net';
import type { Call, Server } from '../start/processes.ts';
import type { Side } from './sides.ts';

const lanes = 64;

export type Load = {
  readonly messages: number;
  readonly perSecond: number;
  readonly cpuMs: number;
};

/**
 * Keeps 64 new messages in flight for `durationMs`, on one connection per lane. `cpuMs` is the
 * server's CPU time per message.
 * @throws if a message is not accepted, or the server logs a warning
 */
export async function load(server: Server, { lane }: Side, durationMs: number): Promise<Load> {
  const before = await server.taken();
  const untilMs = performance.now() + durationMs;
  const counts = await Promise.all(
    Array.from({ length: lanes }, () => sendUntil(server.port, lane(), untilMs)),
  );
  const after = await server.taken();
  const messages = counts.reduce((sum, count) => sum + count);
  return {
    messages,
    perSecond: (messages * 1_000) / (after.ms - before.ms),
    cpuMs: (after.cpuMs - before.cpuMs) / messages,
  };
}

/**
 * Uses a raw socket, because Node's HTTP client costs as much CPU as the bare function, and would
 * distort the result.
 */
async function sendUntil(port: number, next: () => Call, untilMs: number): Promise<number> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
  let [call, answer, count] = [next(), '', 0];
  socket.write(textOf(call));
  socket.on('end', () => socket.destroy(new Error('a server has closed its connection')));
  socket.on('data', (chunk: string) => {
    answer += chunk;
    if (!isWhole(answer)) return;
    if (!answer.startsWith(`HTTP/1.1 ${call.status} `))
      return void socket.destroy(new Error(`a message was answered: ${answer}`));
    count += 1;
    if (performance.now() >= untilMs) return void socket.destroy();
    [call, answer] = [next(), ''];
    socket.write(textOf(call));
  });
  await once(socket, 'close');
  return count;
}

function textOf({ path, headers, body }: Call): string {
  const json = JSON.stringify(body);
  const own = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return `POST ${path} HTTP/1.1\r\nhost: bench\r\ncontent-type: application/json\r\ncontent-length: ${json.length}\r\n${own.join('')}\r\n${json}`;
}

/** Whether the text is a whole HTTP request or response. */
export function isWhole(text: string): boolean {
  const headEnd = text.indexOf('\r\n\r\n');
  return (
    headEnd !== -1 &&
    text.length >= headEnd + 4 + Number(/content-length: (\d+)/i.exec(text)?.[1] ?? 0)
  );
}
