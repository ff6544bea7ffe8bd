import type { Message } from '../../core/message.ts';
import { sizeOf } from '../../core/message-limits.ts';
import { fitsWaitingShare, type Unacked } from '../../execution/decide-window.ts';
import type { PulledDelivery } from './pull-client.ts';

/**
 * How a delivery stays without a slot. `waiting`: for its turn in a stream or ordering key, for a
 * lease or for the database. `briefly`: for a few seconds at most, so it needs no room.
 */
type Aside = 'waiting' | 'briefly';

/** The one count of the deliveries that a pull holds, from their receipt until their ack or nack. */
export type Held = ReturnType<typeof createHeld>;

interface Entry {
  readonly bytes: number;
  readonly onChange: (change: Unacked) => void;
  aside?: Aside | undefined;
}

export function addTo(sum: { messages: number; bytes: number }, change: Unacked): void {
  sum.messages += change.messages;
  sum.bytes += change.bytes;
}

/** @param most what the pull may hold */
export function createHeld(most: Unacked) {
  const entries = new Map<PulledDelivery, Entry>();
  const all = { messages: 0, bytes: 0 };
  const sums = { waiting: { ...all }, briefly: { ...all } };

  const count = ({ bytes, onChange }: Entry, messages: 1 | -1) => {
    const change = { messages, bytes: messages * bytes };
    addTo(all, change);
    onChange(change);
  };
  const setAside = (delivery: PulledDelivery, aside: Aside | undefined): void => {
    const entry = entries.get(delivery);
    if (!entry) return;
    if (entry.aside) addTo(sums[entry.aside], { messages: -1, bytes: -entry.bytes });
    if (aside) addTo(sums[aside], { messages: 1, bytes: entry.bytes });
    entry.aside = aside;
  };

  return {
    all: all as Unacked,
    /** How many of them are set aside. */
    withoutSlot: (): number => sums.waiting.messages + sums.briefly.messages,
    /** @param onChange called with its size now, and with the negative size when it is removed */
    add(delivery: PulledDelivery, onChange: (change: Unacked) => void): void {
      const entry = { bytes: sizeOf(delivery.message), onChange, aside: undefined };
      entries.set(delivery, entry);
      count(entry, 1);
    },
    remove(delivery: PulledDelivery): void {
      setAside(delivery, undefined);
      const entry = entries.get(delivery);
      entries.delete(delivery);
      if (entry) count(entry, -1);
    },
    /** @param aside `undefined` if the delivery has a slot again, or queues for one */
    setAside,
    has: (isSought: (message: Message) => boolean): boolean =>
      [...entries.keys()].some(({ message }) => isSought(message)),
    /** Whether the delivery may wait, and still leave room for other messages to arrive. */
    hasRoom(delivery: PulledDelivery): boolean {
      const entry = entries.get(delivery);
      const wanted = { ...sums.waiting };
      if (entry && entry.aside !== 'waiting') addTo(wanted, { messages: 1, bytes: entry.bytes });
      return fitsWaitingShare(wanted, most);
    },
  };
}
