// Preloaded into a `test:search` run with a deadline of 7 minutes. It makes that deadline pass when
// the process receives SIGUSR2, so that the test need not wait.
const realTimeout = AbortSignal.timeout.bind(AbortSignal);
const deadline = new AbortController();
process.once('SIGUSR2', () => deadline.abort());
AbortSignal.timeout = (ms) => (ms === 7 * 60_000 ? deadline.signal : realTimeout(ms));
