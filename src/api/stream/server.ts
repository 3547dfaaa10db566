/** The server of the binary client protocol for runtimes that also receive calls as HTTP requests. */

import * as StreamFrame from '../../wire/stream/frames.ts';
import { type Admission, writeAdmission } from '../../wire/stream/single-call.ts';
import { FrameWriter } from '../../wire/stream/stream.ts';
import { StreamConnection } from './connection.ts';
import type { StreamServer } from './contract.ts';
import { HttpLink } from './http-link.ts';
import { createLinkServer, type StreamServerOptions } from './link-server.ts';
import { admitSingleCall, decodeSingleCall } from './single-call.ts';

export function createStreamServer(options: StreamServerOptions): StreamServer {
  const { platform } = options;
  const { context, connections, add, refusal, startPolling, ...links } = createLinkServer(options);
  return {
    ...links,
    exchange(message, remote, caller, database, timeZone) {
      const link = new HttpLink(platform.timers);
      const own = { ...context, database, timeZone };
      const connection = new StreamConnection(own, link, remote, caller);
      link.listen(connection);
      startPolling();
      add(connection);
      connection.messageOnce(message);
      return link.openBody();
    },
    async serveSingle(message, remote, caller, database, timeZone) {
      const call = decodeSingleCall(message, caller);
      const own = { ...context, caller, database, timeZone };
      const admission = await admitSingleCall(own, call);
      if (admission.verdict !== 'admitted') return admissionFrame(admission);
      // After an error frame for the whole connection, the client could not tell whether the call had started.
      const error = refusal();
      if (error !== null) throw error;
      const link = new HttpLink(platform.timers);
      const connection = new StreamConnection(own, link, remote, caller);
      link.listen(connection);
      link.send(admissionFrame(admission));
      add(connection);
      connection.serveSingle(call);
      if (connections.size > 0) startPolling();
      return link.wholeOrOpenBody();
    },
  };
}

function admissionFrame(admission: Admission): Uint8Array {
  const frames = new FrameWriter(64);
  frames.begin(StreamFrame.admission, 0);
  writeAdmission(frames.out, admission);
  frames.end();
  return frames.take();
}
