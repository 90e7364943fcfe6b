// An account that cannot be overdrawn. Each account is a stream, and each booking an op that is pushed conditionally.
//
// Concurrent calls are safe. Stop an account's bookings before you erase it. For a long stream, cache `balance` and
// `head` instead of reading from 0.

/** Books cents (a bigint, negative to withdraw). Call it again with the same id if it throws: it books only once. */
export async function book(relay, stream, id, cents) {
  let balance = 0n;
  let head = 0;
  for (let attempt = 1; ; attempt++) {
    for await (const { ops, next } of relay.pages(stream, head)) {
      if (ops.some(({ opId }) => opId === id)) return 'booked';
      for (const { value } of ops) balance += BigInt(value);
      head = next;
    }
    if (balance + cents < 0n) return 'refused';

    const booking = { targetKind: 'booking', targetId: id, field: 'cents', opType: 'set', value: String(cents) };
    const outcome = await relay.pushIf(stream, head, [{ ...booking, opId: id, lamport: head + 1, site: 1 }]);
    if (outcome.kind === 'pushed') return 'booked';

    // The account was erased, and begins again.
    if (outcome.floor > head) [balance, head] = [0n, outcome.floor];
    // Another booking was faster. A random pause spreads the rivals.
    await new Promise((resolve) => setTimeout(resolve, Math.random() * 20 * attempt));
  }
}
