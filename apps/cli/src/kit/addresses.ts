/** The services, keyed by the name of their option, with their address setting and default port. */
export const SERVICES = {
  relay: { app: 'relay', setting: 'RELAY_ADDR', port: 8787 },
  ingest: { app: 'ingest', setting: 'INGEST_ADDR', port: 8788 },
  fold: { app: 'fold-worker', setting: 'FOLD_ADDR', port: 8789 },
} as const;

export type Service = keyof typeof SERVICES;
export const ALL_SERVICES = Object.keys(SERVICES) as Service[];

export interface Listener {
  readonly app: string;
  readonly setting: string;
  readonly port: number;
}

export const CONSOLE: Listener = { app: 'console', setting: 'CONSOLE_ADDR', port: 8790 };

/** Returns the URL of the service if it runs on this machine with these settings. */
export function localUrl({ setting, port }: Listener, env: NodeJS.ProcessEnv = process.env): string {
  return `http://${(env[setting] || `127.0.0.1:${port}`).replace(/^(0\.0\.0\.0|\[::\]):/, '127.0.0.1:')}`;
}

/** Takes a host, with or without a port. */
export const isLoopbackAddress = (address: string): boolean => /^(127\.[\d.]+|localhost|\[::1\])(:|$)/.test(address);
