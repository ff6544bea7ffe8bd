import type { IncomingMessage, RequestListener } from 'node:http';
import type { Emulator } from '../emulator/server.ts';
import { databasesOf } from '../runtime/local/emulator-databases.ts';
import { consoleHandler } from './console.ts';
import { projectsOf } from './pages/emulator-names.ts';

/** The project of programs that name none. */
const defaultProject = 'local';

/**
 * The console on the ports of an emulator, below `/console/`. An emulator takes any project: the
 * console is about the one that `GOOGLE_CLOUD_PROJECT` names or, where that has no topic, the first
 * that has; below `/console/@PROJECT/` about that one.
 *
 * @param hosts names by which browsers reach the emulator, beside those of loopback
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
      nameIn(named) ?? (projects.includes(preferred) ? preferred : (projects[0] ?? preferred));
    const [database, known] = [databasesOf(emulator).get(project), consoles.get(project)];
    const environment = { ...process.env, GOOGLE_CLOUD_PROJECT: project };
    const listener =
      known && known.database === database
        ? known.listener
        : consoleHandler({ emulator, hosts, environment, database });
    consoles.set(project, { database, listener });
    // As Express tells a listener where it is mounted.
    request.originalUrl = url;
    request.url = rest.startsWith('/') ? rest : `/${rest}`;
    listener(request, response);
  };
}

/** `undefined` for what is no name of a project. */
function nameIn(segment = ''): string | undefined {
  const name = segment.replace(/%3a/i, ':');
  return /^[\w.:-]+$/.test(name) ? name : undefined;
}
