/** The whole navigation suite in WebKit and Firefox, where they are installed. */
import { FIREFOX, launchFirefox } from '../support/firefox.ts';
import { describeNavigation } from '../support/navigation-suite.ts';
import { launchWebKit, WEBKIT } from '../support/webkit.ts';

describeNavigation('navigation in WebKit', WEBKIT === null, {
  launch: launchWebKit,
  freezes: false,
  restores: () => true,
});

describeNavigation('navigation in Firefox', FIREFOX === null, {
  launch: () => launchFirefox({ isPrivate: false }),
  freezes: false,
  // Firefox does not cache a page that holds a Web Lock when it is left.
  restores: () => false,
});
