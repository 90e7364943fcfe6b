/** The exact value `units` × 10^-`scale`. */
export interface Decimal {
  readonly units: bigint;
  readonly scale: number;
}

export const ZERO: Decimal = { units: 0n, scale: 0 };

/** Parses the text of a JSON number. Returns null if it is not one, or its exponent has more than three digits. */
export function decimalOf(text: string): Decimal | null {
  const [, whole, fraction = '', exponent = '0'] = /^(-?\d+)(?:\.(\d+))?(?:e([+-]?\d{1,3}))?$/i.exec(text) ?? [];
  if (whole === undefined) return null;
  const scale = fraction.length - Number(exponent);
  return { units: BigInt(whole + fraction) * 10n ** BigInt(Math.max(0, -scale)), scale: Math.max(0, scale) };
}

const unitsAt = (scale: number, value: Decimal): bigint => value.units * 10n ** BigInt(scale - value.scale);

export function add(a: Decimal, b: Decimal): Decimal {
  const scale = Math.max(a.scale, b.scale);
  return { units: unitsAt(scale, a) + unitsAt(scale, b), scale };
}

const minus = (a: Decimal, b: Decimal): Decimal => add(a, { units: -b.units, scale: b.scale });

export const compare = (a: Decimal, b: Decimal): number => Math.sign(Number(minus(a, b).units));
export const lower = (a: Decimal, b: Decimal): Decimal => (compare(b, a) < 0 ? b : a);
export const higher = (a: Decimal, b: Decimal): Decimal => (compare(b, a) > 0 ? b : a);

/** Formats a decimal with all its digits, and with commas between the thousands. */
export function decimalText({ units, scale }: Decimal): string {
  const digits = `${units < 0n ? -units : units}`.padStart(scale + 1, '0');
  const whole = BigInt(digits.slice(0, digits.length - scale)).toLocaleString('en-US');
  return `${units < 0n ? '-' : ''}${whole}${scale === 0 ? '' : `.${digits.slice(-scale)}`}`;
}

/** Where the value lies between `from` and `to`, in percent. It is only exact enough for drawing. */
export function shareOf(value: Decimal, from: Decimal, to: Decimal): number {
  const scale = Math.max(value.scale, from.scale, to.scale);
  const all = unitsAt(scale, minus(to, from));
  return all === 0n ? 0 : Number((10_000n * unitsAt(scale, minus(value, from))) / all) / 100;
}

/** Up to six ascending multiples of 1, 2 or 5 times a power of ten, which span 0 and all amounts. */
export function ticksOf(amounts: readonly Decimal[]): Decimal[] {
  const ends = [amounts.reduce(lower, ZERO), amounts.reduce(higher, ZERO)];
  const scale = Math.max(...ends.map((end) => end.scale));
  const [low, high] = ends.map((end) => unitsAt(scale, end)) as [bigint, bigint];
  const power = 10n ** BigInt(`${(high - low) / 4n}`.length - 1);
  const step = [1n, 2n, 5n, 10n].find((factor) => 4n * factor * power >= high - low)! * power;
  const zeros = Math.min(scale, `${step}`.length - 1);
  const ticks: Decimal[] = [];
  for (let at = ((low - step + 1n) / step) * step; at < high + step || ticks.length < 2; at += step)
    ticks.push({ units: at / 10n ** BigInt(zeros), scale: scale - zeros });
  return ticks;
}
