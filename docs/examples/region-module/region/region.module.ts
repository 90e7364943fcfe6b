// A feature module of ingest: a controller, and a guard that responds with 404 for an unknown tenant. This folder
// belongs in apps/ingest/src, and ../ingest.patch has the changes to ingest's own files.
import {
  type CanActivate,
  Controller,
  type ExecutionContext,
  Get,
  Inject,
  Injectable,
  Module,
  Param,
  UseGuards,
} from '@nestjs/common';
import { Fault } from '@tidemark/kernel';
import { SETTINGS } from '@tidemark/service-kit';
import type { IngestSettings } from '../config.ts';
import { IngestStores } from '../stores/stores.module.ts';

@Injectable()
class KnownTenantGuard implements CanActivate {
  constructor(private readonly stores: IngestStores) {}

  canActivate(context: ExecutionContext): boolean {
    const { tenant } = context.switchToHttp().getRequest<{ params: { tenant: string } }>().params;
    if (!this.stores.tables.tenants().includes(tenant)) throw new Fault('not_found', `no tenant ${tenant}`);
    return true;
  }
}

@Controller('v1/region')
@UseGuards(KnownTenantGuard)
class RegionController {
  constructor(@Inject(SETTINGS) private readonly settings: IngestSettings) {}

  @Get(':tenant')
  region(@Param('tenant') tenant: string): { tenant: string; region: string } {
    return { tenant, region: this.settings.INGEST_REGION };
  }
}

@Module({ controllers: [RegionController] })
export class RegionModule {}
