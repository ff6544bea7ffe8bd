import express, { type Express, type Response } from 'express';
import { nodeCallOf } from '../src/runtime/context/http.ts';
import { createTaskCalls, type TaskCallsParts } from '../src/runtime/delays/task-calls.ts';
import { logFailure } from '../src/shared/core/log-failure.ts';

export type AppParts = TaskCallsParts & {
  /** Opens connections before the first task needs them. */
  readonly warmUp?: () => Promise<unknown>;
  /** Whether the stores respond; reported by `/ready`. */
  readonly isReady?: () => Promise<boolean>;
  /**
   * On App Engine its task headers cannot be forged, so App Engine tasks are accepted even while
   * new tasks go to `RELEASE_URL`.
   */
  readonly isOnAppEngine?: boolean;
};

/** Releases tasks at `POST /tasks/release` and serves health checks. */
export function createApp({
  warmUp,
  isReady,
  isOnAppEngine = false,
  ...parts
}: AppParts): Express & { drain(): void } {
  const { log } = parts;
  const app = express().disable('x-powered-by').disable('etag');
  const handleTask = createTaskCalls(parts);
  const handleOwnTask = createTaskCalls({ ...parts, verify: undefined });
  let isDraining = false;
  /**
   * An array, because V8 retains the deleted members of a long-lived Set until a major garbage
   * collection.
   */
  const inFlight: Response[] = [];
  app.use((_request, response, next) => {
    if (isDraining) response.set('connection', 'close');
    inFlight.push(response);
    response.once('close', () => inFlight.splice(inFlight.indexOf(response), 1));
    next();
  });

  // Cloud Run reserves paths that end in z, so each check also has a path that does not.
  app.get(
    ['/', '/health', '/healthz', '/livez'],
    (_request, response) => void response.sendStatus(200),
  );
  app.get(['/ready', '/readyz'], async (_request, response) => {
    response.sendStatus(!isReady || (await isReady()) ? 200 : 503);
  });
  app.get(['/_ah/warmup', '/_ah/start', '/_ah/stop'], async (_request, response) => {
    await warmUp?.().catch(logFailure(log, 'warn', 'not warmed up'));
    response.sendStatus(200);
  });
  app.post('/tasks/release', async (request, response) => {
    const isOwnTask = isOnAppEngine && request.headers['x-appengine-queuename'] !== undefined;
    const { status, text } = await (isOwnTask ? handleOwnTask : handleTask)(nodeCallOf(request));
    if (text === undefined) response.sendStatus(status);
    else response.status(status).send(text);
  });
  return Object.assign(app, {
    /**
     * Closes keep-alive connections, which would otherwise deliver more tasks to an instance that
     * is shutting down.
     */
    drain() {
      isDraining = true;
      for (const response of inFlight)
        if (!response.headersSent) response.set('connection', 'close');
    },
  });
}
