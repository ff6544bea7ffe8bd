import { spawnSync } from 'node:child_process';

/** The mock's address inside the namespace, where every port is free. */
export const mockAddress = { host: '127.0.0.1', port: 8080 };

const withLoopback = ['sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];

/** Ends the program that follows when its parent ends, even by SIGKILL. */
export const endWithParent = { command: 'setpriv', args: ['--pdeathsig', 'KILL'] };

/**
 * The arguments with which `unshare` runs a program in a new network namespace that has only
 * loopback, or undefined if this machine cannot do that. Only root can do without a user namespace.
 */
export const findUnshareArguments = (): readonly string[] | undefined =>
  [['--net'], ['--net', '--map-root-user']]
    .map((flags) => [...flags, ...withLoopback])
    .find(
      (args) =>
        spawnSync('unshare', [...args, endWithParent.command, ...endWithParent.args, 'true'])
          .status === 0,
    );
