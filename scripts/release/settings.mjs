/** The owner's names and accounts, from `settings.json`. */
import { read } from './command.mjs';

const FILE = 'scripts/release/settings.json';

const FORMS = {
  repository: [/^[\w-]+\/[\w.-]+$/, 'the GitHub repository, as OWNER/NAME'],
  siteUrl: [/^https:\/\/[\w.-]+\/([\w.-]+\/)*$/, 'the address of the site, as https://HOST/PATH/'],
  jsrPackage: [/^@[a-z\d-]{2,32}\/[a-z\d-]{2,20}$/, 'the package on JSR, as @SCOPE/NAME'],
  image: [
    /^[a-z\d-]+(\.[a-z\d-]+)+(:\d+)?(\/[a-z\d._-]+)+$/,
    'the container image, as REGISTRY/PATH in lower case and without a tag',
  ],
  imageUser: [/^\S+$/, 'the account that pushes the image'],
};

export function readSettings() {
  return JSON.parse(read(FILE));
}

export function settingProblems(settings) {
  return Object.entries(FORMS).flatMap(([name, [form, meaning]]) => {
    const value = settings[name] ?? null;
    if (typeof value === 'string' && form.test(value)) return [];
    return `"${name}" is ${value === null ? 'not set' : 'invalid'} in ${FILE}. Set it to ${meaning}`;
  });
}

/** The fields of `package.json` that follow from the settings. npm accepts provenance only from that repository. */
export function manifestLinks({ repository, siteUrl }) {
  return {
    homepage: siteUrl,
    bugs: `https://github.com/${repository}/issues`,
    repository: { type: 'git', url: `git+https://github.com/${repository}.git` },
  };
}
