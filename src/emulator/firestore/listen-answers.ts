import type { RpcError } from '../core/grpc.ts';
import { answering } from './answers.ts';
import type { Timestamp } from './instants.ts';
import type { FieldPath } from './paths.ts';
import type { StoredDocument } from './values.ts';
import type { ViewChange } from './view.ts';

/** A `ListenResponse` in its wire format. */
export type ListenAnswer = Record<string, unknown>;

type TargetChangeType = 'NO_CHANGE' | 'ADD' | 'REMOVE' | 'CURRENT' | 'RESET';

/**
 * Builds the `Listen` response that reports a state change of one target (a watched query). With a
 * read time, it has a token from which the client can resume.
 */
export function targetAnswer(
  targetChangeType: TargetChangeType,
  targetId: number,
  readTime?: Timestamp,
): ListenAnswer {
  const resumable = readTime && resumableAt(readTime);
  return { targetChange: { targetChangeType, targetIds: [targetId], ...resumable } };
}

/**
 * Builds the `Listen` response that marks everything the client watches as consistent at this read
 * time. Only then does the client show the preceding changes.
 */
export function snapshotAnswer(readTime: Timestamp): ListenAnswer {
  return {
    targetChange: { targetChangeType: 'NO_CHANGE', targetIds: [], ...resumableAt(readTime) },
  };
}

/** Builds the `Listen` response that rejects a request to watch a query or documents. */
export function refusal(targetId: number, { code, message }: RpcError): ListenAnswer {
  return {
    targetChange: { targetChangeType: 'REMOVE', targetIds: [targetId], cause: { code, message } },
  };
}

export type Shown = {
  readonly targetId: number;
  readonly select: readonly FieldPath[] | undefined;
  readonly exists: (name: string) => boolean;
  readonly readTime: Timestamp;
};

/**
 * Builds the `Listen` responses for a change in a watched result. A document that left the result
 * is reported as deleted, or as removed if it still exists.
 */
export function changeAnswers(
  { shown, gone }: ViewChange,
  { targetId, select, exists, readTime }: Shown,
): ListenAnswer[] {
  const answer = answering(select);
  const changed = (document: StoredDocument) => ({
    documentChange: { document: answer(document), targetIds: [targetId] },
  });
  const left = (name: string) => {
    const leaving = { document: name, readTime, removedTargetIds: [targetId] };
    return exists(name) ? { documentRemove: leaving } : { documentDelete: leaving };
  };
  return [...shown.map(changed), ...gone.map(left)];
}

function resumableAt(readTime: Timestamp) {
  return { readTime, resumeToken: Buffer.from(`${readTime.seconds}.${readTime.nanos}`) };
}
