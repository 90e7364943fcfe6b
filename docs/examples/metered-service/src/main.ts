import type { ServerResponse } from 'node:http';
import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module';

async function main(): Promise<void> {
  const app = await NestFactory.create(AppModule);
  // Without this, SIGTERM ends the process with the events that are still waiting.
  app.enableShutdownHooks();
  // A closed server still serves its busy connections. A gateway could use one until the process is killed.
  app.use((_request: unknown, response: ServerResponse, next: () => void) => {
    if (!app.getHttpServer().listening) response.setHeader('connection', 'close');
    next();
  });
  await app.listen(process.env.PORT ?? 3000, '127.0.0.1');
  console.log(`listening at ${await app.getUrl()}`);
}

void main();
