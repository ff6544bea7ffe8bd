#!/usr/bin/env node
// This file has no static imports and uses only old syntax, so that an old version of Node prints a
// clear message instead of an obscure error.
const least = 26;

if (Number.parseInt(process.versions.node, 10) < least) {
  const message = 'it needs Node ' + least + ' or later, and this is ' + process.versions.node;
  if (process.argv.indexOf('--json') === -1) console.error('pubsub-toolkit: ' + message);
  else console.log(JSON.stringify({ error: { code: 'NODE_TOO_OLD', message: message } }));
  process.exitCode = 2;
} else {
  void import('./program.ts').then((program) => program.main(process.argv.slice(2)));
}
