/**
 * A `node:http` server that returns a canned response per path, without parsing, authentication or
 * a database.
 */
import { createServer } from 'node:http';

const { port, answers } = JSON.parse(process.argv[2]);
createServer((request, response) => {
  const { headers, text } = answers[request.url] ?? {};
  request.on('end', () => response.writeHead(200, headers).end(text)).resume();
}).listen(port, '127.0.0.1');
