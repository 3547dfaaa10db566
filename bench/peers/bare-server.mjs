/** A `node:http` server that takes a body and answers prepared bytes, by path: no parsing, no access check, no database. */
import { createServer } from 'node:http';

const { port, answers } = JSON.parse(process.argv[2]);
createServer((request, response) => {
  const { headers, text } = answers[request.url] ?? {};
  request.on('end', () => response.writeHead(200, headers).end(text)).resume();
}).listen(port, '127.0.0.1');
