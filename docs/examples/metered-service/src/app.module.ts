import { Module, type OnApplicationShutdown } from '@nestjs/common';
import { connectIngest } from 'tidemark/client';
import { Meter } from './meter';
import { ShoutController } from './shout.controller';

function createMeter(): Meter {
  const url = process.env.METER_INGEST_URL ?? 'http://127.0.0.1:8788';
  // The waits are short, so that a shutdown just after an outage does not spend its grace period in one.
  const retry = { backoff: { baseMs: 200, ceilingMs: 2000 } };
  return new Meter(connectIngest({ url, table: 'requests', retry }));
}

@Module({ controllers: [ShoutController], providers: [{ provide: Meter, useFactory: createMeter }] })
export class AppModule implements OnApplicationShutdown {
  constructor(private readonly meter: Meter) {}

  /** Nest calls this hook after the server has closed. During its earlier hooks, requests still arrive. */
  onApplicationShutdown(): Promise<void> {
    return this.meter.flush();
  }
}
