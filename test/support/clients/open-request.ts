import { connect } from 'node:net';
import { expect, onTestFinished } from 'vitest';

/**
 * Sends all but the last byte of a request, on a keep-alive connection that only the server closes.
 * Resolves once the server has begun to read the request.
 * @param route a method and a path, such as `PUT /orders/17`
 */
export async function openRequest(port: number, route: string, body = '') {
  const headOf = (line: string, length: number) =>
    `${line} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${length}\r\n\r\n`;
  const request = headOf(route, Buffer.byteLength(body)) + body;
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  onTestFinished(() => void socket.destroy());
  let received = '';
  socket.on('data', (chunk) => {
    received += chunk;
  });
  // Both requests arrive together, so the first response shows that the second request has begun.
  socket.write(headOf('HEAD /missing', 0) + request.slice(0, -1));
  await expect.poll(() => received).toContain('\r\n\r\n');
  received = '';
  return {
    /** Completes the request, and returns the response once the server has closed the connection. */
    async finish(): Promise<string> {
      socket.write(request.slice(-1));
      await expect.poll(() => socket.closed).toBe(true);
      return received;
    },
  };
}

export const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    }).on('error', () => resolve(false));
  });
