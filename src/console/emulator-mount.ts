import type { IncomingMessage, RequestListener } from 'node:http';
import type { Emulator } from '../emulator/server.ts';
import { databasesOf } from '../runtime/local/emulator-databases.ts';
import { consoleHandler } from './console.ts';
import { projectsOf } from './pages/emulator-names.ts';

/** The project that is used if GOOGLE_CLOUD_PROJECT is not set. */
const defaultProject = 'local';

/**
 * Serves the console on an emulator's ports, under `/console/`. An emulator accepts any project.
 * The console shows the project in `GOOGLE_CLOUD_PROJECT` or, if that project has no topic, the
 * first project with a topic. `/console/@PROJECT/` selects a project explicitly.
 *
 * @param hosts the allowed host names, in addition to loopback names
 */
export function emulatorConsole(emulator: Emulator, hosts: readonly string[]): RequestListener {
  const consoles = new Map<
    string,
    { readonly database: unknown; readonly listener: RequestListener }
  >();
  return (request: IncomingMessage & { originalUrl?: string }, response) => {
    const url = request.url ?? '';
    const [, named, rest = ''] = /^\/console(?:\/@([^/?]+))?(.*)$/s.exec(url) ?? [];
    const projects = projectsOf(emulator);
    const preferred = process.env.GOOGLE_CLOUD_PROJECT?.trim() || defaultProject;
    const project =
      projectIdIn(named) ?? (projects.includes(preferred) ? preferred : (projects[0] ?? preferred));
    const [database, known] = [databasesOf(emulator).get(project), consoles.get(project)];
    // A `connect` in this process has chosen the database, and DATABASE_URL may be for other data.
    const chosen = databasesOf(emulator).has(project) && { DATABASE_URL: undefined };
    const environment = { ...process.env, ...chosen, GOOGLE_CLOUD_PROJECT: project };
    const listener =
      known && known.database === database
        ? known.listener
        : consoleHandler({ emulator, hosts, environment, database });
    consoles.set(project, { database, listener });
    // Set both URLs as Express does, so that the listener can find its mount path.
    request.originalUrl = url;
    request.url = rest.startsWith('/') ? rest : `/${rest}`;
    listener(request, response);
  };
}

/** The project id in a URL segment, or `undefined` if the segment is not a valid project id. */
function projectIdIn(segment = ''): string | undefined {
  const name = segment.replace(/%3a/i, ':');
  return /^[\w.:-]+$/.test(name) ? name : undefined;
}
