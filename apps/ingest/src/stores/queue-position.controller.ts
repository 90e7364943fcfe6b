import { Controller, Get, Inject, Param } from '@nestjs/common';
import { type Broker, queuePositionOf } from '@tidemark/broker';
import { Fault } from '@tidemark/kernel';
import type { QueuePosition } from '@tidemark/wire/responses';
import { BROKER } from './stores.module.ts';

/** Tells which queue this process writes to, so that an invoice can compare it with the relay's. */
@Controller('v1/queues')
export class QueuePositionController {
  constructor(@Inject(BROKER) private readonly broker: Pick<Broker, 'continuityOf' | 'queues'>) {}

  @Get(':tenant')
  async describe(@Param('tenant') tenant: string): Promise<QueuePosition> {
    const position = await queuePositionOf(this.broker, tenant);
    if (position === null) throw new Fault('not_found', `tenant ${tenant} has no queue`);
    if (position === undefined) throw new Fault('unavailable', `the queue of tenant ${tenant} has no leader`);
    return position;
  }
}
