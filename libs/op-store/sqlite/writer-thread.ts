/**
 * The thread that writes. All batches that have arrived when a transaction begins go into it, as far as they fit; each
 * is answered by itself. It ends when it receives null.
 */
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { type CommandBatch, countThatFit, type WriterSettings, type CommandBatchResult } from './commands.ts';
import { LogWriter, openToWrite } from './log-writer.ts';

const port = parentPort as MessagePort;
const settings = workerData as WriterSettings;
const writer = new LogWriter(settings, () => openToWrite(settings.file));
const waiting: CommandBatch[] = [];
let closing = false;

port.on('message', (first: CommandBatch | null) => {
  keep(first);
  while (waiting.length > 0) {
    for (let more = receiveMessageOnPort(port); more !== undefined; more = receiveMessageOnPort(port))
      keep(more.message);
    port.postMessage(write(waiting.splice(0, countThatFit(waiting))));
  }
  if (!closing) return;
  writer.close();
  port.close();
});

function keep(sent: CommandBatch | null): void {
  if (sent === null) closing = true;
  else waiting.push(sent);
}

/** Writes all batches in one transaction, and returns the result of each. */
function write(batches: readonly CommandBatch[]): CommandBatchResult[] {
  const commands = batches.flatMap((batch) => batch.commands);
  const { outcomes, fatal } = writer.write(commands, batches[0]?.first);
  let end = 0;
  return batches.map(({ commands }) => ({ outcomes: outcomes.slice(end, (end += commands.length)), fatal }));
}
