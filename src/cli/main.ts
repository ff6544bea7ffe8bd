#!/usr/bin/env node
// This file has no static imports and uses only old syntax, so that an old version of Node prints a
// clear message instead of an obscure error.
const least = '22.13';

const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
const [leastMajor = 0, leastMinor = 0] = least.split('.').map(Number);

if (major < leastMajor || (major === leastMajor && minor < leastMinor)) {
  const message = 'it needs Node ' + least + ' or later, and this is ' + process.versions.node;
  if (process.argv.indexOf('--json') === -1) console.error('pubsub-toolkit: ' + message);
  else console.log(JSON.stringify({ error: { code: 'NODE_TOO_OLD', message: message } }));
  process.exitCode = 2;
} else {
  void import('./program.ts').then((program) => program.main(process.argv.slice(2)));
}
