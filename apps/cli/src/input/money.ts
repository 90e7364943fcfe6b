/** An amount of money, taken apart. */
export interface Money {
  /** The sign or code as it is written, or null if there is none. */
  readonly currency: string | null;
  /** The rest of the text, with a leading minus if the amount is negative. It may not be a number. */
  readonly number: string;
}

/** A cent sign is left out, because dropping it would multiply the amount by 100. */
const SIGN = String.raw`(?:US|CA?|AU?|NZ|HK|MX|NT|R|S)\$|(?![¢￠])\p{Sc}`;
const CODE = Intl.supportedValuesOf('currency').join('|');
/** Matches a currency before or after all digits. */
const CURRENCY = new RegExp(String.raw`(?<=^\D{0,4})(?:${SIGN}|${CODE})|(?:${SIGN}|${CODE})(?=\D{0,4}$)`, 'u');
const NEGATIVE = /^\((.+)\)$|^[-−](.+)$|^(.+)-$/;

/** Splits texts such as `$1.50`, `-1,50 EUR` and `($1.50)`, which is negative. */
export function splitMoney(text: string): Money {
  const trimmed = text.trim();
  const currency = CURRENCY.exec(trimmed)?.[0] ?? null;
  const rest = trimmed.replace(CURRENCY, '').trim();
  // The accounting format of spreadsheets writes zero as a dash.
  if (currency !== null && rest === '-') return { currency, number: '0' };
  const negated = NEGATIVE.exec(rest)?.slice(1).find(Boolean);
  return { currency, number: negated === undefined ? rest : `-${negated.trim()}` };
}
