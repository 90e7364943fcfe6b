import { z } from 'zod';
import { archiveSettings } from './archive-settings.ts';
import { authSettings } from '../auth/settings.ts';
import { brokerSettings } from './broker-settings.ts';
import { corsOrigins } from '../http/cors.ts';
import { HTTP_BOUNDS } from '../http/http-server.ts';
import { address, type SettingsShape } from './settings.ts';
import { dataSettings } from './store-settings.ts';
import { tablesSettings } from './tables-settings.ts';
import { tracingSettings } from '../telemetry/tracing.ts';

/** The settings that every service has. */
export const sharedSettings = {
  ...dataSettings,
  ...tablesSettings,
  ...brokerSettings,
  ...archiveSettings,
  ...authSettings,
  TIDEMARK_METRICS_ADDR: address
    .optional()
    .describe("separate listen address for `/metrics`; unset: the service's address"),
  TIDEMARK_CORS_ORIGINS: corsOrigins
    .optional()
    .describe('comma-separated CORS origins, such as `https://app.example.org`, or `*`'),
  TIDEMARK_LOG_LEVEL: z
    .enum(['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'])
    .default('info')
    .describe('minimum log level'),
  TIDEMARK_BODIES_BYTES: z.coerce
    .number()
    .int()
    .min(16 * 1024 * 1024)
    .max(1024 ** 4)
    .default(HTTP_BOUNDS.bodiesBytesMax)
    .describe('limit for in-flight request bodies, and separately for unread responses; 503 beyond it'),
  TIDEMARK_BODY_RATE: z.coerce
    .number()
    .int()
    .min(0)
    .max(1024 ** 3)
    .default(HTTP_BOUNDS.bodyBytesPerSecMin)
    .describe('minimum bytes per second of a request body; a slower one gets a 408; 0: no minimum'),
  TIDEMARK_CONNECTIONS: z.coerce
    .number()
    .int()
    .min(1)
    .max(1_000_000)
    .default(HTTP_BOUNDS.connectionsMax)
    .describe(
      'limit for connections, and for concurrent requests; 503 beyond it, and above 110 % connections are refused',
    ),
  TIDEMARK_PRESTOP_SECS: z.coerce
    .number()
    .int()
    .min(0)
    .max(600)
    .default(0)
    .describe('seconds of 503 from `/readyz` between stop signal and shutdown; use 5 or more behind a load balancer'),
  TIDEMARK_STORE_GRACE_SECS: z.coerce
    .number()
    .int()
    .min(0)
    .max(86_400)
    .default(0)
    .describe(
      'seconds that `/readyz` stays 200 while a store is unavailable; ' +
        'see docs/operating/running.md#when-a-store-is-unavailable',
    ),
  TIDEMARK_DRAIN_SECS: z.coerce
    .number()
    .int()
    .min(0)
    .max(3600)
    .default(20)
    .describe('seconds that open requests have to finish at shutdown'),
  ...tracingSettings,
} satisfies SettingsShape;
