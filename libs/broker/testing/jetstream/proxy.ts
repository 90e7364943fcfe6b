import { once } from 'node:events';
import { type AddressInfo, type Socket, connect, createServer } from 'node:net';

/** A proxy before a server, which can lose requests or answers, and hold requests back. */
export async function cutProxy(target: string) {
  const { hostname, port } = new URL(target);
  const open = new Set<Socket>();
  let losing = false;
  let losingRequests = false;
  let cuts = 0;
  let held: (() => void)[] | undefined;

  const server = createServer((client) => {
    const upstream = connect(Number(port), hostname);
    for (const socket of [client, upstream]) {
      open.add(socket);
      socket.on('error', () => {});
      socket.on('close', () => {
        open.delete(socket);
        client.destroy();
        upstream.destroy();
      });
    }
    client.on('data', (request) => {
      if (held) return void held.push(() => upstream.write(request));
      if (!losingRequests) return void upstream.write(request);
      losingRequests = false;
      client.destroy();
    });
    upstream.on('data', (response) => {
      if (!losing) return void client.write(response);
      // The server has answered, and now the client sees the connection end.
      losing = false;
      cuts++;
      client.destroy();
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');

  return {
    endpoint: `nats://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** The next answer is lost, and the connection with it. */
    loseAnswers: () => void (losing = true),
    /** The next requests are lost, and the connection with them. */
    loseRequests: () => void (losingRequests = true),
    /** No request reaches the server until `release`. Unlike a signal to the server, this takes effect at once. */
    hold: () => void (held = []),
    release: () => {
      for (const send of held ?? []) send();
      held = undefined;
    },
    get cuts() {
      return cuts;
    },
    [Symbol.asyncDispose]: async () => {
      for (const socket of open) socket.destroy();
      server.close();
      await once(server, 'close');
    },
  };
}
