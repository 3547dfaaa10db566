/**
 * Starts moto, an S3 server from PyPI that checks signatures and permissions. It is installed on
 * first use.
 */
import { execFile, spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { lineOf } from './cli.ts';
import { works } from './small-disk.ts';
import { cacheEntry } from './user-cache.ts';

/** Whether the moto tests are skipped. Always false in CI. */
export const NO_PYTHON: boolean = !process.env['CI'] && !works('python3', ['-c', 'import pip']);
/** Timeout of a test that installs Python packages. */
export const INSTALL_MS = 600_000;

const REQUIREMENTS = join(import.meta.dirname, 'moto-requirements.txt');
const DESCRIBE = 'import json, sys; print(json.dumps([sys.executable, sys.version]))';

/**
 * Creates a bucket, and a key with the permissions that the guide lists. Exits when its standard
 * input closes.
 */
const SERVER = `
import boto3, json, logging, sys
from moto.server import ThreadedMotoServer
logging.disable(logging.INFO)
server = ThreadedMotoServer('127.0.0.1', 0, verbose=False)
server.start()
url = 'http://127.0.0.1:%d' % server.get_host_and_port()[1]
at = dict(endpoint_url=url, region_name='us-east-1', aws_access_key_id='setup', aws_secret_access_key='setup')
boto3.client('s3', **at).create_bucket(Bucket='backups')
iam = boto3.client('iam', **at)
iam.create_user(UserName='node')
rights = dict(Effect='Allow', Resource='*', Action=['s3:GetObject', 's3:PutObject', 's3:DeleteObject', 's3:ListBucket'])
iam.put_user_policy(UserName='node', PolicyName='backups', PolicyDocument=json.dumps(dict(Version='2012-10-17', Statement=[rights])))
key = iam.create_access_key(UserName='node')['AccessKey']
print('ready', url, key['AccessKeyId'], key['SecretAccessKey'], flush=True)
sys.stdin.read()
`;

/** A running server with the bucket `backups`. */
export interface Moto {
  /** Returns the backup URL of a path in the bucket. */
  to(path: string): string;
  readonly keys: { readonly accessKeyId: string; readonly secretAccessKey: string };
  /** The keys as environment variables, for child processes. */
  readonly env: { readonly [name: string]: string };
  close(): void;
}

/** The environment in which `python3` finds the packages of a `requirements.txt`. `options` go to `pip install`. */
export async function pythonEnvironment(
  requirements: string = REQUIREMENTS,
  options: readonly string[] = [],
): Promise<NodeJS.ProcessEnv> {
  const cwd = dirname(requirements);
  const { stdout } = await promisify(execFile)('python3', ['-c', DESCRIBE], { cwd });
  const [python, version] = JSON.parse(stdout) as [string, string];
  const folder = cacheEntry('python', [version, readFileSync(requirements, 'utf8'), ...options]);
  if (!existsSync(folder)) {
    const own = `${folder}-${process.pid}`;
    const flags = ['--quiet', '--no-compile', ...options, '--target', own, '-r', requirements];
    await promisify(execFile)(python, ['-m', 'pip', 'install', ...flags]);
    // Another test file may have installed it first.
    await rename(own, folder).catch(() => rm(own, { recursive: true }));
  }
  // Outside the repository, `.python-version` would not select this interpreter.
  const PATH = dirname(python) + delimiter + process.env['PATH'];
  return { PATH, PYTHONPATH: folder, AWS_EC2_METADATA_DISABLED: 'true' };
}

/** Starts moto on a free local port. */
export async function startMoto(): Promise<Moto> {
  const env = { ...(await pythonEnvironment()), INITIAL_NO_AUTH_ACTION_COUNT: '4' };
  const child = spawn('python3', ['-c', SERVER], { env });
  const [, url, accessKeyId = '', secretAccessKey = ''] = await lineOf(
    child,
    /^ready (\S+) (\S+) (\S+)/,
  );
  return {
    to: (path) => `s3://backups/${path}?endpoint=${url}&region=us-east-1`,
    keys: { accessKeyId, secretAccessKey },
    env: {
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
      AWS_SESSION_TOKEN: '',
    },
    close: () => void child.kill('SIGKILL'),
  };
}
