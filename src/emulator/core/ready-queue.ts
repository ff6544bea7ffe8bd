/**
 * A FIFO queue whose `take` runs in amortized constant time. Items for which `isGone` returns true
 * are skipped, so removing an item needs no search.
 */
export function readyQueue<T>(isGone: (item: T) => boolean = () => false) {
  let items: T[] = [];
  let head = 0;
  const shift = () => {
    head += 1;
    if (head === items.length) {
      items = [];
      head = 0;
    } else if (head > 1_000 && head * 2 > items.length) {
      items = items.slice(head);
      head = 0;
    }
  };
  const peek = () => {
    for (let item = items[head]; item !== undefined; item = items[head]) {
      if (!isGone(item)) return item;
      shift();
    }
    return undefined;
  };
  return {
    push: (item: T): void => void items.push(item),
    peek,
    take(): T | undefined {
      const item = peek();
      if (item !== undefined) shift();
      return item;
    },
    /** All items, front first. */
    all: (): readonly T[] => items.slice(head).filter((item) => !isGone(item)),
  };
}
