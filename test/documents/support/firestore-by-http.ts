import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

/**
 * A fake Firestore REST server with one document. Like a proxy or an older server, it reports a
 * conflict as a bare 409, which a client with `preferRest` treats as contention.
 */
export async function startFirestoreByHttp(name: string, fields: object) {
  const time = '2026-01-01T00:00:00.000001Z';
  const found = { found: { name, fields, createTime: time, updateTime: time }, readTime: time };
  let commits = 0;
  const server = createServer((request, response) => {
    const isCommit = request.url?.includes(':commit');
    if (isCommit) commits += 1;
    request.resume().on('end', () => {
      response.writeHead(isCommit ? 409 : 200, { 'Content-Type': 'application/json' });
      response.end(
        JSON.stringify(isCommit ? { error: { code: 409, message: 'Conflict' } } : [found]),
      );
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    commits: () => commits,
    close: () =>
      new Promise<void>((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}
