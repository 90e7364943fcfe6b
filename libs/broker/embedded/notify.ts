import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, openSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { type Server, type Socket, connect, createServer } from 'node:net';
import { platform } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { Fault, type Random, type Sleeper } from '@tidemark/kernel';
import { NOTIFICATION_BYTES_MAX, type NotificationWatch, canNotify } from '../port.ts';

export interface NotificationsOptions {
  readonly folder: string;
  readonly sleeper: Sleeper;
  readonly random: Random;
}

/** On Windows a process listens on a named pipe, and an empty file in the place of its socket announces the name. */
const HAS_PIPES = platform() === 'win32';

/** Bytes that may wait for the end of a turn; more is dropped. */
const PENDING_BYTES_MAX = 1024 * 1024;

/**
 * Notifications between the processes of a host: each listening process has a Unix socket in a folder next to the
 * queue. Nothing is written to disk, so notifications add nothing to the queue's fsyncs, and nobody polls, so an idle
 * process costs nothing (ADR 0008).
 */
export class Notifications {
  readonly #sleeper: Sleeper;
  readonly #folder: SocketFolder;
  readonly #sender: Sender;
  readonly #receiver: Receiver;
  /** Lines of this turn, in order, without repeats. */
  readonly #pending = new Set<string>();
  #pendingBytes = 0;
  #closed = false;

  constructor({ folder, sleeper, random }: NotificationsOptions) {
    const own = `${Buffer.from(random.bytes(8)).toString('hex')}${SUFFIX}`;
    this.#sleeper = sleeper;
    this.#folder = new SocketFolder(resolve(folder));
    this.#sender = new Sender(this.#folder, own);
    this.#receiver = new Receiver(this.#folder, own);
  }

  notify(topic: string, detail: string): void {
    if (this.#closed || !canNotify(topic, detail)) return;
    const line = `${JSON.stringify([topic, detail])}\n`;
    if (this.#pending.has(line) || this.#pendingBytes + line.length > PENDING_BYTES_MAX) return;
    if (this.#pending.size === 0) void this.#sendAfterThisTurn();
    this.#pending.add(line);
    this.#pendingBytes += line.length;
  }

  async onNotify(topic: string, listener: (detail: string) => void): Promise<NotificationWatch> {
    if (this.#closed) throw new Fault('unavailable', 'the broker is closed');
    return this.#receiver.listen(topic, listener);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#sender.close();
    await this.#receiver.close();
    this.#folder.close();
  }

  async #sendAfterThisTurn(): Promise<void> {
    await this.#sleeper.sleep(0);
    const lines = [...this.#pending].join('');
    this.#pending.clear();
    this.#pendingBytes = 0;
    if (!this.#closed) this.#sender.send(lines);
  }
}

/** Bytes that may wait for a listener that does not read; more is dropped for it. */
const UNSENT_BYTES_MAX = 1024 * 1024;

/** Connections to all listening processes. One that cannot be reached, or does not read, misses notifications. */
class Sender {
  readonly #folder: SocketFolder;
  readonly #own: string;
  readonly #sockets = new Map<string, Socket>();

  constructor(folder: SocketFolder, own: string) {
    this.#folder = folder;
    this.#own = own;
  }

  /** Reads the folder each time, so that a process that has just started to listen is included. */
  send(lines: string): void {
    const listening = new Set(this.#folder.sockets());
    listening.delete(this.#own);
    for (const name of listening) this.#sendTo(name, lines);
    for (const [name, socket] of this.#sockets) if (!listening.has(name)) socket.destroy();
  }

  close(): void {
    for (const socket of this.#sockets.values()) socket.destroy();
  }

  #sendTo(name: string, lines: string): void {
    const socket = this.#sockets.get(name) ?? this.#connect(name);
    if (socket !== undefined && socket.writableLength < UNSENT_BYTES_MAX) socket.write(lines);
  }

  #connect(name: string): Socket | undefined {
    const address = this.#folder.address(name);
    if (address === undefined) return undefined;
    const socket = connect(address);
    this.#sockets.set(name, socket);
    socket.on('error', (error: NodeJS.ErrnoException) => this.#failed(name, error));
    socket.on('close', () => this.#sockets.delete(name));
    return socket;
  }

  /** A socket that refuses belongs to a killed process: a living one names its socket only once it listens. */
  #failed(name: string, { code }: NodeJS.ErrnoException): void {
    if (code === (HAS_PIPES ? 'ENOENT' : 'ECONNREFUSED')) this.#folder.remove(name);
  }
}

/** Longest line of a notification: every character may be escaped. */
const LINE_CHARS_MAX = 6 * NOTIFICATION_BYTES_MAX + 64;
const CONNECTIONS_MAX = 1000;

type Listener = (detail: string) => void;

/** Receives what others send, on a socket that exists from the first listener until the close. */
class Receiver {
  readonly #folder: SocketFolder;
  readonly #name: string;
  readonly #listeners = new Map<string, Set<Listener>>();
  readonly #connections = new Set<Socket>();
  #server: Promise<Server> | undefined;

  constructor(folder: SocketFolder, name: string) {
    this.#folder = folder;
    this.#name = name;
  }

  async listen(topic: string, listener: Listener): Promise<NotificationWatch> {
    this.#server ??= this.#open();
    try {
      await this.#server;
    } catch (thrown) {
      this.#server = undefined;
      const { message } = thrown as Error;
      throw new Fault('unavailable', `cannot listen for notifications: ${message}`, { cause: thrown });
    }
    const own: Listener = (detail) => listener(detail);
    this.#listeners.set(topic, (this.#listeners.get(topic) ?? new Set()).add(own));
    return { close: async () => void this.#listeners.get(topic)?.delete(own) };
  }

  async close(): Promise<void> {
    this.#listeners.clear();
    const server = await this.#server?.catch(() => undefined);
    this.#server = undefined;
    if (server === undefined) return;
    this.#folder.remove(this.#name);
    const closed = once(server, 'close');
    server.close();
    for (const socket of this.#connections) socket.destroy();
    await closed;
  }

  /** The socket gets its final name once it listens: before, others would take it for that of a killed process. */
  async #open(): Promise<Server> {
    this.#folder.create();
    const draft = HAS_PIPES ? this.#name : `${this.#name}.new`;
    const address = this.#folder.address(draft);
    if (address === undefined) throw new Error('the path of the data folder is too long for a Unix socket');
    const server = createServer((socket) => this.#accept(socket));
    server.maxConnections = CONNECTIONS_MAX;
    server.listen(address);
    await once(server, 'listening');
    server.on('error', () => {}); // A connection that is not accepted only misses notifications.
    if (HAS_PIPES) writeFileSync(this.#folder.path(this.#name), '');
    else renameSync(this.#folder.path(draft), this.#folder.path(this.#name));
    return server;
  }

  #accept(socket: Socket): void {
    this.#connections.add(socket);
    socket.on('close', () => this.#connections.delete(socket));
    socket.on('error', () => socket.destroy());
    socket.setEncoding('utf8');
    let incomplete = '';
    socket.on('data', (chunk: string) => {
      const lines = (incomplete + chunk).split('\n');
      incomplete = lines.pop() ?? '';
      if (incomplete.length > LINE_CHARS_MAX || !lines.every((line) => this.#dispatch(line))) socket.destroy();
    });
  }

  /** Returns false for a line that is not a notification. */
  #dispatch(line: string): boolean {
    const notification = parseLine(line);
    if (notification === undefined) return false;
    const [topic, detail] = notification;
    for (const listener of this.#listeners.get(topic) ?? []) listener(detail);
    return true;
  }
}

function parseLine(line: string): [topic: string, detail: string] | undefined {
  try {
    const [topic, detail] = JSON.parse(line) as unknown[];
    return typeof topic === 'string' && typeof detail === 'string' ? [topic, detail] : undefined;
  } catch {
    return undefined;
  }
}

/** Systems truncate longer socket addresses. */
const ADDRESS_BYTES_MAX = 100;
const fitsAddress = (path: string): boolean => Buffer.byteLength(path) <= ADDRESS_BYTES_MAX;
const OPEN_FOLDERS = '/proc/self/fd';
const SUFFIX = '.sock';

/** The folder with the sockets of all listening processes. */
class SocketFolder {
  readonly #path: string;
  #handle: number | undefined;

  constructor(queueFolder: string) {
    this.#path = join(queueFolder, 'notify');
  }

  create(): void {
    mkdirSync(this.#path, { recursive: true });
  }

  /** Includes those of killed processes, until a sender finds and removes them. */
  sockets(): string[] {
    try {
      return readdirSync(this.#path).filter((name) => name.endsWith(SUFFIX));
    } catch {
      return []; // No process has listened yet.
    }
  }

  /** A path to the socket that is short enough for an address; undefined if there is none. */
  address(name: string): string | undefined {
    if (HAS_PIPES) return `\\\\.\\pipe\\tidemark-${name}`;
    const path = join(this.#path, name);
    if (fitsAddress(path)) return path;
    if (!existsSync(OPEN_FOLDERS)) {
      const nearby = relative('.', path);
      return fitsAddress(nearby) ? nearby : undefined;
    }
    this.#handle ??= openSync(this.#path, 'r');
    return `${OPEN_FOLDERS}/${this.#handle}/${name}`;
  }

  path(name: string): string {
    return join(this.#path, name);
  }

  remove(name: string): void {
    rmSync(this.path(name), { force: true });
  }

  close(): void {
    if (this.#handle !== undefined) closeSync(this.#handle);
    this.#handle = undefined;
  }
}
