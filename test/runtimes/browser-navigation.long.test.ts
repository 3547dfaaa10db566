/** The navigation suite in Chromium. A short run has a selection, and the campaigns all of it. */
import { ciOrCampaign } from '../support/campaign.ts';
import { NO_CHROMIUM } from '../support/chromium.ts';
import { launchDrivenChromium } from '../support/chromium-driver.ts';
import { describeNavigation } from '../support/navigation-suite.ts';

const IN_SHORT_RUNS = [
  'the back/forward cache is on',
  'single node in the page: a link, Back and Forward',
  'observer in a worker: a tab beside a cached page',
  'shared device in a worker: tabs beside frozen and discarded ones',
  'a page that is suspended while it writes in the page loses and repeats no write',
  'a frozen page with a node in a worker resumes without a network',
  'a frozen page with a node in the page resumes without a network',
  'a page that is left while it opens the database quorlite:node-1 blocks no other',
  "a tab's start waits while another tab downloads its node in a worker",
  'memory() in a worker keeps its data while its page does',
  'a node in the page stops when its lock is taken away',
  'a restored page cannot read the rows of the next user',
  'a restored page continues with an empty database if its storage was deleted',
  'IndexedDB fences a node that has lost its lock',
  'shared device: a tab writes through the node in a tab of release 0.7',
];

describeNavigation('navigation in Chromium', NO_CHROMIUM !== null, {
  launch: launchDrivenChromium,
  freezes: true,
  // Chromium evicts a page whose worker or WebSocket has not closed in time.
  restores: ({ kind, inWorker }) => kind === 'single node' && !inWorker,
  only: ciOrCampaign(IN_SHORT_RUNS, undefined),
});
