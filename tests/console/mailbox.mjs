// An SMTP server on loopback that keeps the mail which it gets.
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { until } from './cluster.mjs';

/** Gives the URL of the server, and a way to wait for the link in the next mail to an address. */
export async function mailbox() {
  const mails = [];
  const server = createServer(async (socket) => {
    socket.on('error', () => {}).unref().write('220 mailbox\r\n');
    let lines = null;
    for await (const line of createInterface({ input: socket, crlfDelay: Infinity })) {
      if (lines && line !== '.') {
        lines.push(line);
        continue;
      }
      if (lines) mails.push(lines.join('\n').replaceAll('=\n', '').replaceAll('=3D', '='));
      lines = line === 'DATA' ? [] : null;
      socket.write(`${{ DATA: 354, QUIT: 221 }[line] ?? 250} ok\r\n`);
    }
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const linkFor = (address, mark = 'token=') =>
    until(`a mail to ${address}`, () => {
      const at = mails.findIndex((mail) => mail.includes(address) && mail.includes(mark));
      return at >= 0 && new RegExp(`http\\S+${mark}\\S+`, 'u').exec(mails.splice(at, 1)[0])[0];
    });
  return { url: `smtp://127.0.0.1:${server.address().port}`, linkFor };
}
