import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';

// Loaded into a command before it starts. It reports the command's cost on file descriptor 3.

/** A command shows its progress only on a terminal. */
process.stderr.isTTY = true;

let statements = 0;
if (process.env.DATABASE_URL) {
  const { prototype } = createRequire(import.meta.url)('pg').Client;
  prototype.query = new Proxy(prototype.query, {
    apply(...call) {
      statements += 1;
      return Reflect.apply(...call);
    },
  });
}

process.on('exit', () => {
  const { user, system } = process.cpuUsage();
  writeSync(3, JSON.stringify({ statements, cpuSeconds: (user + system) / 1e6 }));
});
