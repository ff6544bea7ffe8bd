import type { IncomingMessage, RequestListener } from 'node:http';
import type { Emulator } from '../emulator/server.ts';
import { consoleHandler } from './console.ts';
import { projectsOf } from './pages/emulator-names.ts';

/** The project of programs that name none. */
const defaultProject = 'local';

/**
 * The console on the ports of an emulator, below `/console/`. An emulator takes any project: the console is about the one that `GOOGLE_CLOUD_PROJECT` names
 * or, where that has no topic, the first that has; below `/console/@PROJECT/` about that one.
 *
 * @param hosts names by which browsers reach the emulator, beside those of loopback
 */
export function emulatorConsole(emulator: Emulator, hosts: readonly string[]): RequestListener {
  const consoles = new Map<string, RequestListener>();
  return (request: IncomingMessage & { originalUrl?: string }, response) => {
    const url = request.url ?? '';
    const [, named, rest = ''] = /^\/console(?:\/@([^/?]+))?(.*)$/s.exec(url) ?? [];
    const projects = projectsOf(emulator);
    const preferred = process.env.GOOGLE_CLOUD_PROJECT?.trim() || defaultProject;
    const project = nameIn(named) ?? (projects.includes(preferred) ? preferred : (projects[0] ?? preferred));
    const listener = consoles.get(project) ?? consoleFor(emulator, project, hosts);
    consoles.set(project, listener);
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

const consoleFor = (emulator: Emulator, project: string, hosts: readonly string[]): RequestListener =>
  consoleHandler({ emulator, hosts, environment: { ...process.env, GOOGLE_CLOUD_PROJECT: project } });
