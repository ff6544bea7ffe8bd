import { openDeployable } from '../functions/deployable.ts';
import { releaseService } from '../functions/release.ts';
import { readEnvironment } from '../src/runtime/config/settings.ts';
import { preferBundledClients } from '../src/shared/backends/packages.ts';
import { textOf } from '../src/shared/core/errors.ts';
import { createApp } from './app.ts';

try {
  preferBundledClients(import.meta.dirname);
  const { flush, ...service } = await releaseService(
    await openDeployable('appengine', readEnvironment(process.env)),
  );
  const app = createApp({ ...service, isOnAppEngine: Boolean(process.env.GAE_SERVICE) });
  const port = process.env.PORT ?? '8080';
  const server = app.listen(Number(port), (error) =>
    error ? refuse(error) : service.log.info({ port }, 'listening'),
  );
  process.once('SIGTERM', () => {
    app.drain();
    // Flush now, because requests in flight may outlast the instance, and again after they finish.
    void flush();
    server.close(() => void flush().finally(() => process.exit(0)));
  });
} catch (error) {
  refuse(error);
}

function refuse(error: unknown): never {
  console.error(`appengine does not start: ${textOf(error)}`);
  process.exit(1);
}
