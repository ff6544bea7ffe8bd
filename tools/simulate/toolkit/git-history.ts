import { spawnSync } from 'node:child_process';

/** The commits of the releases that tests start. */
export const releaseCommits = {
  '0.1.0': '202a925d3e172b334cb68bf9bd82edbc235dbc69',
  '0.3.0': 'eab7dcf925c44d56fdaf48e8148dd052a785567d',
  '0.4.0': 'e45bb75611ca65079ce417feba5221629832fc64',
  '0.5.0': '37111e76fbd05c6922e09430270d290856b04709',
  '0.6.0': 'd9ef034b6d3fdf2bcb1d6b05b5f9d0dca42246f7',
  '0.7.0': '8132982f1617b40783ee82da619d4478126a0381',
};

/**
 * The only release that must run beside the current code, and whose examples must work with it.
 * Tests start an older release only for the data that it leaves.
 */
export const previousRelease = '0.7.0' satisfies keyof typeof releaseCommits;

/** False in a shallow clone, in a source archive, and without Git. */
export const hasReleaseCommits = (): boolean =>
  Object.values(releaseCommits).every(
    (commit) =>
      spawnSync('git', ['cat-file', '-e', commit], { cwd: import.meta.dirname }).status === 0,
  );
