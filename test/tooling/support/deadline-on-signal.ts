// Loaded before a search of 7 minutes. The deadline then passes when the process receives SIGUSR2.
const realTimeout = AbortSignal.timeout.bind(AbortSignal);
const deadline = new AbortController();
process.once('SIGUSR2', () => deadline.abort());
AbortSignal.timeout = (ms) => (ms === 7 * 60_000 ? deadline.signal : realTimeout(ms));
