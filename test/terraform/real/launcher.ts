/**
 * Starts Google's provider inside the network namespace, and connects it to the mock's Unix socket.
 * Usage: `node launcher.ts PROVIDER SOCKET`
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { pipeline } from 'node:stream';
import { endWithParent, mockAddress } from './namespace.ts';

const [provider = '', socketPath = ''] = process.argv.slice(2);

const interfaces = Object.keys(networkInterfaces()).join(', ');
if (interfaces !== 'lo')
  throw new Error(`Google's provider may run only with loopback, but found: ${interfaces}.`);

// Forwards TCP connections to the mock's socket. Errors are ignored here, because the provider
// reports them.
const relay = createServer({ noDelay: true }, (client) =>
  pipeline(client, connect(socketPath), client, () => {}),
);
await once(relay.listen(mockAddress), 'listening');

// With -debug, one process serves every Terraform command, and prints the address of its Unix socket.
const child = spawn(endWithParent.command, [...endWithParent.args, provider, '-debug'], {
  stdio: 'inherit',
});
const [code] = await once(child, 'exit');
process.exit(code ?? 1);
