import { Logger, Module, type OnApplicationShutdown } from '@nestjs/common';
import { connectMeter, Meter } from 'tidemark/client';
import { ShoutController } from './shout.controller';

/** Longer than the 30 seconds for which ids stay claimed after a crash of ingest, and shorter than the grace period. */
const CLOSE_TIMEOUT_MS = 50_000;

const logger = new Logger('Meter');

function createMeter(): Meter {
  return connectMeter({
    url: process.env.METER_INGEST_URL ?? 'http://127.0.0.1:8788',
    token: process.env.METER_TOKEN,
    table: 'requests',
    onError: (error) => logger.error(error.message),
  });
}

@Module({ controllers: [ShoutController], providers: [{ provide: Meter, useFactory: createMeter }] })
export class AppModule implements OnApplicationShutdown {
  constructor(private readonly meter: Meter) {}

  /** Nest calls this hook after the server has closed. During its earlier hooks, requests still arrive. */
  async onApplicationShutdown(): Promise<void> {
    const unsent = await this.meter.close({ timeoutMs: CLOSE_TIMEOUT_MS });
    if (unsent.length === 0) return;
    // These lines can be imported with `tidemark ingest`. Nest ends the process next, so the write is awaited.
    await new Promise((resolve) => process.stdout.write(`${unsent.join('\n')}\n`, resolve));
  }
}
