/** A reverse proxy that serves a node below a prefix, and can cut its connections. */
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { API } from './api';

export async function startProxy(prefix: string, api = API) {
  const server = createServer((incoming, response) => {
    const path = incoming.url ?? '/';
    if (!path.startsWith(`${prefix}/`)) {
      response.writeHead(404).end();
      return;
    }
    const { method, headers } = incoming;
    const outgoing = request(api + path.slice(prefix.length), { method, headers }, (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers);
      answer.pipe(response);
    });
    outgoing.on('error', () => response.destroy());
    response.on('close', () => outgoing.destroy());
    incoming.pipe(outgoing);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const cut = () => server.closeAllConnections();
  const close = () => {
    server.close();
    cut();
  };
  return { address: `http://127.0.0.1:${port}${prefix}`, cut, close };
}
