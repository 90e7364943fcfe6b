import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import type { LookupFunction } from 'node:net';
import type { Reply, WebhookRequest } from '@tidemark/relay';

export interface PosterOptions {
  /** The time limit from the start of a request until its status arrives. */
  readonly answerMs?: number;
  /** The time limit from the status until the end of the response. */
  readonly bodyMs?: number;
  readonly lookup?: LookupFunction;
  /** Called for a response that was cut off. Its status still counts. */
  onEndless(host: string): void;
}

const BODY_BYTES_MAX = 64 * 1024;
/** This is below the 5 s after which many servers close an idle connection. */
const IDLE_MS = 4000;
/** The codes of errors that occur before any byte of the request is sent. */
const NOT_CONNECTED = /^(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|UNABLE_TO_VERIFY_LEAF_SIGNATURE)$|CERT/;

/** Makes the requests of webhooks. It follows no redirect, and reads a response only to use its connection again. */
export class Poster {
  readonly #options: PosterOptions;
  readonly #plain: http.Agent;
  readonly #secure: https.Agent;

  constructor(options: PosterOptions) {
    const agent = { keepAlive: true, timeout: IDLE_MS, ...(options.lookup && { lookup: options.lookup }) };
    this.#options = options;
    this.#plain = new http.Agent(agent);
    this.#secure = new https.Agent(agent);
  }

  /** Never rejects. A reason names at most the host, because the rest of a URL may be secret. */
  post({ url, headers, body }: WebhookRequest, signal: AbortSignal): Promise<Reply> {
    const { answerMs = 15_000, bodyMs = 1000 } = this.#options;
    const address = new URL(url);
    const isSecure = address.protocol === 'https:';
    const request = (isSecure ? https : http).request(address, {
      method: 'POST',
      agent: isSecure ? this.#secure : this.#plain,
      headers: { ...headers, 'content-type': 'application/json', 'user-agent': 'tidemark' },
    });
    const giveUp = (): void => void request.destroy();
    const cutOff = (): void => {
      this.#options.onEndless(address.host);
      giveUp();
    };
    let reply: Reply | undefined;
    let timer = setTimeout(() => {
      const reason = `${address.host} gave no response within ${answerMs / 1000} s`;
      reply = { kind: 'unanswered', reason, cause: request.socket?.connecting ? 'unsent' : 'timeout' };
      giveUp();
    }, answerMs);
    request.on('error', (error: NodeJS.ErrnoException) => {
      const cause = NOT_CONNECTED.test(error.code ?? '') ? 'unsent' : undefined;
      reply ??= { kind: 'unanswered', reason: reasonOf(error, address), cause };
    });
    request.on('response', (response) => {
      reply = { kind: 'answered', status: response.statusCode!, retryAfter: response.headers['retry-after'] };
      clearTimeout(timer);
      timer = setTimeout(cutOff, bodyMs);
      discard(response, cutOff);
    });
    request.end(body);
    if (signal.aborted) giveUp();
    signal.addEventListener('abort', giveUp);
    return new Promise((resolve) =>
      request.on('close', () => {
        clearTimeout(timer);
        signal.removeEventListener('abort', giveUp);
        resolve(reply ?? { kind: 'unanswered', reason: `${address.host} closed the connection without a response` });
      }),
    );
  }

  close(): void {
    this.#plain.destroy();
    this.#secure.destroy();
  }
}

function discard(response: IncomingMessage, onTooLong: () => void): void {
  let bytes = 0;
  response.on('error', () => {});
  response.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > BODY_BYTES_MAX && !response.socket?.destroyed) onTooLong();
  });
}

function reasonOf({ code, message }: NodeJS.ErrnoException, { host, hostname }: URL): string {
  switch (code) {
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return `the name ${hostname} does not resolve (${code}): check url in the webhooks file, and the relay's DNS`;
    case 'ECONNREFUSED':
      return `${host} refuses the connection: check url in the webhooks file, and that the receiver runs`;
    case 'ECONNRESET':
    case 'EPIPE':
      return `${host} closed the connection without a response`;
    case 'EPROTO':
      return `${host} has refused the TLS handshake: check the port in url, and that the receiver serves https`;
    case 'DEPTH_ZERO_SELF_SIGNED_CERT':
    case 'SELF_SIGNED_CERT_IN_CHAIN':
    case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
    case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
      return `the certificate of ${host} is not trusted (${code}): the receiver must send its whole chain; for a private authority, restart the relay with its PEM file in NODE_EXTRA_CA_CERTS`;
    default:
      return `the request to ${host} failed: ${message.trim().slice(0, 200) || code}`;
  }
}
