import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';
import type { Receiver } from '../../../src/connect/api.ts';

export function lines() {
  const logged: string[] = [];
  const at = (fields: object, text: string) =>
    void logged.push(`${text} ${JSON.stringify(fields)}`);
  return { logged, log: { debug() {}, info() {}, warn: at, error: at } };
}

export async function served(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

let ids = 0;
export const envelope = (
  text: string,
  attributes: Record<string, string> = {},
  more: object = {},
) => ({
  message: {
    messageId: `m${++ids}`,
    data: Buffer.from(text).toString('base64'),
    attributes: { 'ptk-key': text, ...attributes },
    ...more,
  },
});
export const numbered = (seq: number) =>
  envelope(`n${seq}`, { 'ptk-stream': 's', 'ptk-seq': String(seq), 'ptk-epoch': '1' });
export const post = (body: unknown, headers: Record<string, string> = {}) =>
  new Request('http://localhost/', {
    method: 'POST',
    body: typeof body === 'string' ? body : JSON.stringify(body),
    headers: { 'content-type': 'application/json', ...headers },
  });
export const push = async (receiver: Receiver, body: unknown, headers?: Record<string, string>) =>
  (await receiver.fetch(post(body, headers))).status;
