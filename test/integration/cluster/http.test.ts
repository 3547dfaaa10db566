/**
 * The HTTP suite against a single node, and against a follower of three real processes with
 * secrets, which forwards requests to the leader.
 */
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { testHttpApi } from '../../support/conformance/http.ts';
import { HttpCaller, type HttpTarget } from '../../support/conformance/http-support.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { freePorts, ProcessCluster } from '../../support/process-cluster.ts';

const TOKEN = 'the API secret of this suite';
const SECRETS = ['--secret-api', TOKEN, '--secret-raft', 'the Raft secret of this suite'];

async function alone(): Promise<HttpTarget> {
  const [port] = await freePorts(1);
  const node = await startNode({
    listen: `127.0.0.1:${port}`,
    storage: 'memory',
    engine: engineUnderTest(),
    log: 'silent',
  });
  return { url: `http://127.0.0.1:${port}`, close: () => node.shutdown() };
}

async function follower(): Promise<HttpTarget> {
  const cluster = await ProcessCluster.create(3, [...SECRETS, '--sync', 'os']);
  await cluster.start();
  const target = (url: string): HttpTarget => {
    return { url, token: TOKEN, close: () => cluster.dispose() };
  };
  const first = new HttpCaller(target(cluster.urls[0]!));
  const { leader } = (await first.get('/v1/cluster')).body;
  return target(cluster.nodes.find(({ id }) => id !== leader)!.url);
}

if (ciOrCampaign(false, true)) testHttpApi('one node, without a token', alone);
testHttpApi('at a follower, with a token', follower);
