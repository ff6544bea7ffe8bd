import type { ServerDuplexStream } from '@grpc/grpc-js';
import {
  afterCall,
  beforeCall,
  type CallParts,
  invalidArgument,
  RpcError,
  status,
  wireError,
} from '../core/grpc.ts';
import type { Backlog } from './backlog.ts';
import type { Consumer } from './delivery.ts';
import { createHeldAnswers } from './head-start.ts';
import { within } from './ranges.ts';
import { checkMade } from './serials.ts';
import type { LimitLifetime } from './stream-lifetime.ts';
import type { Subscription } from './subscription.ts';

export type StreamingPullRequest = {
  readonly subscription: string;
  readonly ackIds: readonly string[];
  readonly modifyDeadlineSeconds: readonly number[];
  readonly modifyDeadlineAckIds: readonly string[];
  readonly streamAckDeadlineSeconds: number;
  readonly maxOutstandingMessages: string;
  readonly maxOutstandingBytes: string;
  readonly protocolVersion: string;
};

export type PullStream = ServerDuplexStream<StreamingPullRequest, object>;
export type StreamParts = CallParts & {
  readonly find: (subscription: string) => Subscription;
  /** Absent if streams stay open. */
  readonly limitLifetime: LimitLifetime | undefined;
};

const rpc = 'Subscriber.StreamingPull';

/**
 * Serves one StreamingPull. The server never ends the stream with OK on its own, because that would
 * permanently close the Node client's subscriber.
 */
export function openStream(call: PullStream, parts: StreamParts): void {
  let opened: OpenStream | undefined;
  let over = false;
  const close = () => {
    over = true;
    opened?.close();
  };
  const end = (error: unknown) => {
    if (over) return;
    close();
    call.emit('error', wireError(rpc, error));
  };
  const open = async (first: StreamingPullRequest) => {
    call.pause();
    await beforeCall({ rpc, resource: first.subscription }, parts);
    if (over) return;
    opened = createStream(call, first, { ...parts, source: parts.find(first.subscription), end });
    opened.start();
    call.resume();
  };
  call.on('data', (request: StreamingPullRequest) => {
    // Ignore requests that arrive after the stream ended. They would open a new stream whose
    // messages nobody reads.
    if (over) return;
    try {
      if (opened) opened.proceed(request);
      else open(request).catch(end);
    } catch (error) {
      end(error);
    }
  });
  call.on('end', () => {
    close();
    call.end();
  });
  call.on('cancelled', close);
  call.on('error', close);
}

type OpenStream = { start(): void; proceed(request: StreamingPullRequest): void; close(): void };
type OpenParts = StreamParts & {
  readonly source: Subscription;
  readonly end: (error: unknown) => void;
};

function createStream(call: PullStream, first: StreamingPullRequest, parts: OpenParts): OpenStream {
  const { source, end, faults } = parts;
  const { backlog, calls, keyBatch, settings } = source;
  checkDeadline(first.streamAckDeadlineSeconds);
  const most = {
    messages: limit(first.maxOutstandingMessages),
    bytes: limit(first.maxOutstandingBytes),
  };
  let deadlineSeconds = first.streamAckDeadlineSeconds;
  const outstanding = { messages: 0, bytes: 0 };
  const site = { rpc, resource: first.subscription };
  const answers = createHeldAnswers(source.headStart, (next) => call.cancelled || call.write(next));
  // From protocol version 1, a client abandons a stream that does not answer its keep-alives.
  const answersKeepAlive = Number(first.protocolVersion) >= 1;
  let isOver = false;
  let detach = () => {};
  let cancelEnd = () => {};

  const answer = (more: object) => {
    if (isOver) return;
    if (faults.roll('close-stream', site))
      return end(new RpcError(status.UNAVAILABLE, 'fault: the stream ends'));
    const { enableExactlyOnceDelivery, enableMessageOrdering } = settings();
    const subscriptionProperties = {
      exactlyOnceDeliveryEnabled: enableExactlyOnceDelivery,
      messageOrderingEnabled: enableMessageOrdering,
    };
    answers.add({ subscriptionProperties, ...more });
  };
  const apply = (request: StreamingPullRequest) => {
    if (!settings().enableExactlyOnceDelivery) {
      checkMade('ack_ids', request.ackIds);
      checkMade('modify_deadline_ack_ids', request.modifyDeadlineAckIds);
    }
    const confirmations = applyAcks(backlog, request);
    if (confirmations.length === 0 || !settings().enableExactlyOnceDelivery) return;
    const confirm = async () => {
      await afterCall(site, parts);
      for (const confirmation of confirmations) answer(confirmation);
    };
    confirm().catch(end);
  };
  const openCall = { kind: 'stream', end } as const;
  const consumer: Consumer = {
    keyBatch,
    room: () => ({
      messages: most.messages - outstanding.messages,
      bytes: most.bytes - outstanding.bytes,
      isIdle: outstanding.messages === 0,
    }),
    leaseMs: () => (deadlineSeconds || settings().ackDeadlineSeconds) * 1_000,
    deliver(deliveries) {
      outstanding.messages += deliveries.length;
      for (const { bytes } of deliveries) outstanding.bytes += bytes;
      answer({ receivedMessages: deliveries });
    },
    settled: (bytes) => {
      outstanding.messages -= 1;
      outstanding.bytes -= bytes;
    },
  };
  return {
    start() {
      answer({});
      apply(first);
      if (isOver) return;
      detach = backlog.attach(consumer);
      calls.add(openCall);
      if (!parts.limitLifetime) return;
      cancelEnd = parts.limitLifetime({
        stopSending() {
          detach();
          answers.flush();
        },
        end: () => end(streamsEnded),
      });
    },
    proceed(request) {
      validateFollowUpRequest(request);
      if (request.streamAckDeadlineSeconds !== 0)
        deadlineSeconds = request.streamAckDeadlineSeconds;
      apply(request);
      if (answersKeepAlive && isKeepAlive(request)) answer({});
    },
    close() {
      isOver = true;
      cancelEnd();
      answers.flush();
      detach();
      calls.delete(openCall);
      // The subscription's idle period starts when the stream closes.
      source.touch();
    },
  };
}

/**
 * A keep-alive is a request without acks or deadline changes. Some clients repeat the stream's ack
 * deadline in it.
 */
const isKeepAlive = ({ ackIds, modifyDeadlineAckIds }: StreamingPullRequest) =>
  ackIds.length === 0 && modifyDeadlineAckIds.length === 0;

/** Validates a request after a stream's first. In each numeric field, zero means "not set". */
function validateFollowUpRequest(request: StreamingPullRequest): void {
  if (request.subscription !== '')
    throw invalidArgument(`subscription "${request.subscription}" is set again on an open stream`);
  if (Number(request.maxOutstandingMessages) !== 0 || Number(request.maxOutstandingBytes) !== 0) {
    throw invalidArgument(
      `max_outstanding_messages is ${request.maxOutstandingMessages} and max_outstanding_bytes ${request.maxOutstandingBytes}; the first request fixes them`,
    );
  }
  if (Number(request.protocolVersion) !== 0)
    throw invalidArgument(
      `protocol_version is ${request.protocolVersion}; the first request fixes it`,
    );
  checkDeadline(request.streamAckDeadlineSeconds);
}

/**
 * Applies a request's acks and deadline changes. Returns the confirmations, with valid and invalid
 * ids, that an exactly-once stream sends.
 */
function applyAcks(
  backlog: Backlog,
  { ackIds, modifyDeadlineAckIds, modifyDeadlineSeconds }: StreamingPullRequest,
): object[] {
  if (modifyDeadlineAckIds.length !== modifyDeadlineSeconds.length)
    throw invalidArgument(
      `modify_deadline_ack_ids has ${modifyDeadlineAckIds.length} items and modify_deadline_seconds ${modifyDeadlineSeconds.length}; they must match`,
    );
  const deadlinesMs = modifyDeadlineSeconds.map((seconds) =>
    deadlineMsOf('modify_deadline_seconds', seconds),
  );
  const confirmed = (ids: readonly string[], apply: (ackId: string, index: number) => boolean) => {
    const counted = new Set(ids.filter(apply));
    return { ackIds: [...counted], invalidAckIds: ids.filter((ackId) => !counted.has(ackId)) };
  };
  const acknowledgeConfirmation = confirmed(ackIds, (ackId) => backlog.acknowledge(ackId));
  const modifyAckDeadlineConfirmation = confirmed(modifyDeadlineAckIds, (ackId, index) =>
    backlog.modifyDeadline(ackId, deadlinesMs[index] ?? 0),
  );
  return [
    ...(ackIds.length > 0 ? [{ acknowledgeConfirmation }] : []),
    ...(modifyDeadlineAckIds.length > 0 ? [{ modifyAckDeadlineConfirmation }] : []),
  ];
}

/** Validates a new ack deadline, and converts it to ms. */
export function deadlineMsOf(field: string, seconds: number): number {
  within(field, seconds, [0, 600]);
  return seconds * 1_000;
}

function checkDeadline(seconds: number): void {
  if (seconds !== 0) within('stream_ack_deadline_seconds', seconds, [10, 600]);
}

/** Parses a flow control limit. Zero or less means unlimited. */
const limit = (text: string): number =>
  Number(text) > 0 ? Number(text) : Number.POSITIVE_INFINITY;

/** The error with which the service occasionally closes a stream, so that the client reconnects. */
export const streamsEnded = new RpcError(
  status.UNAVAILABLE,
  'the server closes; open the stream again',
);
