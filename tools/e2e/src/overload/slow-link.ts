/**
 * A proxy on a thread of its own. On the thread of the senders, their retries would make the link slower. It posts its
 * URL, and takes each message as the new delay.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { TcpProxy } from '@tidemark/tools-services';

const proxy = await TcpProxy.before(workerData as string);
parentPort?.on('message', (delayMs: number) => {
  proxy.delayMs = delayMs;
});
parentPort?.postMessage(proxy.url);
