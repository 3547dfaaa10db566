/** The console's scripts, sign-in and import in Chromium. The platforms tier runs them in other browsers. */
import { launchDrivenChromium } from '../support/chromium-driver.ts';
import { describeConsole } from '../support/console-suite.ts';
import { INSTALLED } from '../support/demo-kit.ts';

describeConsole('the console in Chromium (needs the packages of test/runtimes)', !INSTALLED, {
  launch: launchDrivenChromium,
  tls: false,
});
