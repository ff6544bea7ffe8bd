import type { Backend } from './cancel.ts';
import type { Row } from './driver.ts';

/**
 * What another connection has learned: the server's sessions, or that the server is `unreachable`,
 * or nothing, because the server or its pooler responds but has not listed them.
 */
export type Survey = readonly Row[] | 'unreachable' | 'unknown';

/** A connection on which a statement runs, and nothing has moved since the last check. */
export type Quiet = {
  /** Absent until the connection's first response in this transaction. */
  readonly backend: Backend | undefined;
  /** The server may be waiting for the client with good reason, as during COPY or a cursor. */
  readonly isStreaming: boolean;
};

/** Whether a survey speaks against a connection. A statement that the server is running never does. */
export function seemsDead({ backend, isStreaming }: Quiet, survey: Survey): boolean {
  if (survey === 'unreachable') return true;
  if (survey === 'unknown' || !backend) return false;
  const session = survey.find(({ pid }) => pid === backend.pid);
  if (!session) return true;
  if (session.is_tracked !== 'true') return false;
  // A pooler has given the session to another client.
  if (backend.started !== undefined && session.started !== backend.started) return true;
  // Each side waits for the other, so a request or a response is lost.
  return !isStreaming && session.awaits_client === 'true';
}

/**
 * Only silence speaks against the old connections. A server or proxy that refuses a login, and a
 * password or address that cannot be fetched, leave them working.
 */
export const surveyAfterFailedLogin = (error: unknown): Survey =>
  ['ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH'].includes(Object(error).code) ||
  /^(Connection terminated due to connection )?timeout\b/.test(Object(error).message)
    ? 'unreachable'
    : 'unknown';
