import { once } from 'node:events';
import { type AddressInfo, type Socket, connect, createServer } from 'node:net';

/** A proxy before a server. After `loseAnswers` it forwards requests, drops the next answer and closes the connection. After `loseRequests` it drops the next requests instead. */
export async function cutProxy(target: string) {
  const { hostname, port } = new URL(target);
  const open = new Set<Socket>();
  let losing = false;
  let losingRequests = false;
  let cuts = 0;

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
      if (!losingRequests) return void upstream.write(request);
      losingRequests = false;
      client.destroy();
    });
    upstream.on('data', (answer) => {
      if (!losing) return void client.write(answer);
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
    loseRequests: () => void (losingRequests = true),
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
