import { type BisectStep, bisect } from './bisect.ts';
import type { Clock } from './ports.ts';

/**
 * The result of one request of a shared call. `alone`: it was not applied, and is to be sent in a
 * call of its own.
 */
export type SharedResult<Response> =
  { readonly response: Response } | { readonly error: unknown } | 'alone';

/** A request's share of a call's limits. Requests with a common id never share a call. */
type RequestSize = {
  readonly items: number;
  readonly bytes: number;
  readonly ids?: readonly string[];
};

type Limits = Pick<RequestSize, 'items' | 'bytes'>;

export type SharingClock = Pick<Clock, 'nowMs'> & Partial<Pick<Clock, 'after' | 'afterTurn'>>;

export type SharedCallParts<Request, Response> = {
  readonly clock: SharingClock;
  readonly limits: Limits;
  sizeOf(request: Request): RequestSize;
  sendAlone(request: Request): Promise<Response>;
  /** @returns one result for each request, in their order */
  sendTogether(requests: readonly Request[]): Promise<readonly SharedResult<Response>[]>;
  /**
   * Whether an error of a whole call may be due to one request, and nothing was applied. Such a
   * call is bisected; any other error fails all requests.
   */
  isDueToOne(error: unknown): boolean;
  /**
   * Only for requests that may be applied twice: when a shared call takes this long, each request
   * is also sent alone, so that a slow one holds up no other.
   */
  readonly resendAfterMs?: number;
  /**
   * For calls that queue for a connection: calls `send` once the next call has a connection. Until
   * then, further requests join that call.
   */
  readonly whenConnected?: ((send: () => void) => void) | undefined;
};

/** A call's wait for a connection times out, so a request that joined much later would fail early. */
const joinableMs = 1_000;

/**
 * Sends the requests of one turn of the event loop in as few calls as the limits allow. No request
 * waits for a timer or for an earlier call: a lone request is sent at once, and the busier the
 * process is, the longer a turn or the queue for a connection, and the more requests share a call.
 */
export function shareCalls<Request, Response>(
  parts: SharedCallParts<Request, Response>,
): (request: Request) => Promise<Response> {
  type Waiting = PromiseWithResolvers<Response> & { readonly request: Request };
  const { clock, resendAfterMs, whenConnected } = parts;
  let gathered: Waiting[] = [];

  const afterTurn = (run: () => void) =>
    clock.afterTurn ? clock.afterTurn(run) : void Promise.resolve().then(run);
  const callAlone = async ({ request }: Waiting) => parts.sendAlone(request);
  const sendAlone = (waiting: Waiting): void =>
    void callAlone(waiting).then(waiting.resolve, waiting.reject);

  const send = async (call: readonly Waiting[]): Promise<BisectStep> => {
    if (call.length < 2) {
      call.forEach(sendAlone);
      return 'done';
    }
    const ended = Promise.withResolvers<void>();
    let state = 'sent' as 'sent' | 'resent' | 'ended';
    const resend = () => {
      if (state === 'ended') return;
      state = 'resent';
      // A transient failure of the resent copy is not final, because the shared call may still
      // succeed.
      for (const waiting of call)
        callAlone(waiting).then(waiting.resolve, (error: unknown) =>
          parts.isDueToOne(error)
            ? waiting.reject(error)
            : ended.promise.then(() => waiting.reject(error)),
        );
    };
    // After a pause of the process, the response may be ready when the timer fires.
    const cancel =
      resendAfterMs === undefined
        ? undefined
        : clock.after?.(resendAfterMs, () => afterTurn(resend));
    try {
      const results = await parts.sendTogether(call.map(({ request }) => request));
      call.forEach((waiting, index) => {
        const result = results[index] ?? 'alone';
        if (result !== 'alone' && 'response' in result) waiting.resolve(result.response);
        // A request may have failed here only because it was applied alone.
        else if (state === 'resent') return;
        else if (result === 'alone') sendAlone(waiting);
        else waiting.reject(result.error);
      });
    } catch (error) {
      if (state === 'resent') return 'done';
      if (parts.isDueToOne(error)) return 'split';
      for (const { reject } of call) reject(error);
    } finally {
      state = 'ended';
      ended.resolve();
      cancel?.();
    }
    return 'done';
  };

  const start = ({ members }: Call<Waiting>) =>
    void (members.length > 1 ? bisect(members, send, 'concurrent') : send(members));

  /** The last call, while it waits for its connection. */
  let queued: Call<Waiting> | undefined;

  const enqueue = (call: Call<Waiting>) => {
    if (!whenConnected) return start(call);
    queued = call;
    whenConnected(() => {
      if (queued === call) queued = undefined;
      start(call);
    });
  };

  const flush = () => {
    const all = gathered;
    gathered = [];
    if (all.length === 1 && !whenConnected) return void send(all);
    const nowMs = clock.nowMs();
    let last = queued && nowMs - queued.createdAtMs < joinableMs ? queued : undefined;
    const calls: Call<Waiting>[] = [];
    for (const waiting of all) {
      const size = parts.sizeOf(waiting.request);
      if (!last || !hasRoom(last, size, parts.limits)) {
        last = { members: [], items: 0, bytes: 0, ids: new Set(), createdAtMs: nowMs };
        calls.push(last);
      }
      join(last, waiting, size);
    }
    calls.forEach(enqueue);
  };

  return (request) => {
    const { promise, resolve, reject } = Promise.withResolvers<Response>();
    if (gathered.push({ promise, resolve, reject, request }) === 1) afterTurn(flush);
    return promise;
  };
}

/** Requests that share a call, in their order. A request above the limits has a call to itself. */
interface Call<Member> {
  readonly members: Member[];
  items: number;
  bytes: number;
  readonly ids: Set<string>;
  readonly createdAtMs: number;
}

const hasRoom = (call: Call<unknown>, size: RequestSize, limits: Limits): boolean =>
  call.items + size.items <= limits.items &&
  call.bytes + size.bytes <= limits.bytes &&
  !size.ids?.some((id) => call.ids.has(id));

function join<Member>(call: Call<Member>, member: Member, size: RequestSize): void {
  call.members.push(member);
  call.items += size.items;
  call.bytes += size.bytes;
  for (const id of size.ids ?? []) call.ids.add(id);
}
