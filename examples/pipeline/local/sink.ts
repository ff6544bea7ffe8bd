import { json } from 'node:stream/consumers';
import { serveOnLoopback } from '../../../src/runtime/context/loopback-server.ts';

/** One call of the sink. */
export type Call = {
  readonly key: string;
  readonly stream: string;
  readonly sequence: number;
  readonly atMs: number;
};

export type Sink = { readonly url: string; close(): Promise<unknown> };

type Envelope = { readonly message: { readonly attributes: Readonly<Record<string, string>> } };

/** The service at the end of the chain. It neither deduplicates nor sorts. */
export function startSink(onCall: (call: Call) => void): Promise<Sink> {
  return serveOnLoopback(async (request, response) => {
    const { attributes } = ((await json(request)) as Envelope).message;
    onCall({
      key: attributes['ptk-key'] ?? '',
      stream: attributes['ptk-stream'] ?? '',
      sequence: Number(attributes['ptk-seq']),
      atMs: Date.now(),
    });
    response.writeHead(204).end();
  });
}
