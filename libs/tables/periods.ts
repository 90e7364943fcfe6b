/** The periods by which a total can group, the shortest first. */
export const PERIODS = ['minute', 'hour', 'day', 'month'] as const;
export type PeriodUnit = (typeof PERIODS)[number];
