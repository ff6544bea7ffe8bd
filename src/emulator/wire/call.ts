import { EventEmitter } from 'node:events';
import type { Http2Session, IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import { type HandledMethod, RpcError, status, wireError } from '../core/grpc.ts';
import type { Time } from '../core/time.ts';
import type { Batches } from './batches.ts';
import { free, takeBody } from './bodies.ts';
import { acceptedEncodings, FrameReader } from './frames.ts';
import { type Ending, responseHeaders, timeoutMsOf, trailersOf } from './headers.ts';

export type ServedMethod = HandledMethod<WireCall>;

const ok: Ending = { code: status.OK };
const withTrailers = { waitForTrailers: true, sendDate: false };

/** Ends a call that has sent nothing yet, with a single trailers-only frame. */
export function refuse(stream: ServerHttp2Stream, ending: Ending): void {
  stream.respond(
    { ...responseHeaders, 'grpc-accept-encoding': acceptedEncodings, ...trailersOf(ending) },
    { endStream: true },
  );
}

/**
 * One gRPC call on an HTTP/2 stream. It implements the part of a grpc-js call that the handlers
 * use.
 *
 * It emits `data` and `end` for a request stream, and `cancelled` if anything other than its
 * handler ends the call. A handler emits `error` to end the call with a status, which is sent after
 * the responses already written.
 */
export class WireCall extends EventEmitter {
  /** The request, unless the method takes a request stream. */
  request: object | undefined;
  cancelled = false;
  readonly connection: Http2Session | undefined;
  readonly authorization: string | undefined;
  readonly #stream: ServerHttp2Stream;
  readonly #method: ServedMethod;
  readonly #batches: Batches;
  readonly #frames: FrameReader;
  #deadlineAtMs = Number.POSITIVE_INFINITY;
  #cancelDeadline: (() => void) | undefined;
  #requests: 'coming' | 'arrived' | 'read' = 'coming';
  #isPaused = false;
  #unsent: object[] = [];
  #isWriting = false;
  #ending: Ending | undefined;

  constructor(
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    method: ServedMethod,
    batches: Batches,
  ) {
    super();
    this.connection = stream.session;
    this.authorization = headers.authorization;
    this.#stream = stream;
    this.#method = method;
    this.#batches = batches;
    this.#frames = new FrameReader(String(headers['grpc-encoding'] ?? 'identity'));
  }

  /**
   * Starts reading requests. The handler of a request stream runs immediately; any other handler
   * runs once the client has half-closed the call.
   */
  start(timeout: IncomingHttpHeaders[string], systemTime: Time): void {
    this.on('error', this.#finish);
    WireCall.#follow(this.#stream, this);
    try {
      if (timeout !== undefined) {
        this.#deadlineAtMs = systemTime.nowMs() + timeoutMsOf(String(timeout));
        this.#cancelDeadline = systemTime.at(this.#deadlineAtMs, () =>
          this.#fail(new RpcError(status.DEADLINE_EXCEEDED, 'Deadline exceeded')),
        );
      }
      if (this.#method.requestStream) this.#handle();
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * Attaches the stream's listeners, which drop their reference to the call on close. A closed
   * stream lingers until a major collection, and must not keep the request in memory.
   */
  static #follow(stream: ServerHttp2Stream, followed: WireCall): void {
    let call: WireCall | undefined = followed;
    stream.on('data', (chunk: Buffer) => {
      if (!call || call.#ending) return;
      call.#frames.add(chunk);
      call.#read();
    });
    stream.on('end', () => {
      if (!call) return;
      call.#requests = 'arrived';
      call.#read();
    });
    stream.on('close', () => {
      if (!call) return;
      call.#cancelDeadline?.();
      if (!call.#ending) call.#cancel({ code: status.CANCELLED });
      call = undefined;
    });
  }

  getDeadline(): number {
    return this.#deadlineAtMs;
  }

  pause(): void {
    this.#isPaused = true;
    this.#stream.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#stream.resume();
    this.#read();
  }

  /** Sends the response headers before the first response. No method adds custom metadata. */
  sendMetadata(): void {
    if (this.#isOpen && !this.#stream.headersSent)
      this.#stream.respond(responseHeaders, withTrailers);
  }

  write(answer: object): void {
    if (!this.#ending && this.#unsent.push(answer) === 1)
      void Promise.resolve().then(() => this.#send());
  }

  end(): void {
    this.#finish(ok);
  }

  get #isOpen(): boolean {
    return !this.#stream.closed && !this.#stream.destroyed;
  }

  #handle(): void {
    // The call may have been cancelled while it waited for its turn to be handled.
    if (this.#ending || !this.#isOpen) return;
    try {
      this.#method.handle(this, (error, response) => {
        if (!error && !this.#ending) this.#unsent.push(response);
        this.#finish(error ?? ok);
      });
    } catch (error) {
      this.#fail(error);
    }
  }

  #read(): void {
    try {
      while (!this.#isPaused && !this.#ending && this.#isOpen) {
        const message = this.#frames.next();
        if (message) this.#takeRequest(this.#method.requestDeserialize(message));
        else if (this.#requests === 'arrived') this.#takeEnd();
        else return;
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  #takeRequest(request: object): void {
    if (this.#method.requestStream) this.emit('data', request);
    else if (this.request) throw this.#notOneRequest('a second');
    else this.request = request;
  }

  #takeEnd(): void {
    this.#requests = 'read';
    if (!this.#frames.isEmpty)
      throw new RpcError(status.INTERNAL, `the call of ${this.#method.path} ends within a request`);
    if (this.#method.requestStream) this.emit('end');
    else if (this.request) this.#batches.run(() => this.#handle());
    else throw this.#notOneRequest('none');
  }

  #notOneRequest(got: string): RpcError {
    const message = `${this.#method.path} takes one request, and got ${got}`;
    return new RpcError(status.UNIMPLEMENTED, message);
  }

  #fail(error: unknown): void {
    this.#cancel(wireError(this.#method.path, error));
  }

  /**
   * Drops the unsent responses and replaces the handler's status, because an OK would make a
   * partial result look complete.
   */
  #cancel(ending: Ending): void {
    if (this.cancelled) return;
    this.cancelled = true;
    this.#unsent = [];
    this.#ending = undefined;
    this.#finish(ending);
    this.emit('cancelled');
  }

  #finish(ending: Ending): void {
    if (this.#ending) return;
    this.#ending = ending;
    // Resume a paused stream, because a stream with unread requests never closes.
    if (this.#isPaused) this.#stream.resume();
    this.#send();
  }

  #send(): void {
    const stream = this.#stream;
    if (this.#isWriting || !this.#isOpen || stream.writableEnded) return;
    try {
      if (this.#unsent.length > 0) this.#write(takeBody(this.#unsent, this.#method.responseEncode));
      if (!this.#ending || this.#unsent.length > 0) return;
      const ending = this.#ending;
      if (stream.headersSent)
        stream.on('wantTrailers', () => stream.sendTrailers(trailersOf(ending))).end();
      else refuse(stream, ending);
    } catch (error) {
      this.#fail(error);
    }
  }

  #write(body: Buffer): void {
    this.sendMetadata();
    this.#isWriting = true;
    this.#stream.write(body, (error) => {
      this.#isWriting = false;
      if (error || !this.#isOpen) return;
      free(body);
      this.#send();
    });
  }
}
