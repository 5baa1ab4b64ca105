import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable']
/** Chrome is not on the PATH on macOS and Windows. */
const INSTALL_PATHS = [
  '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
  'C:\\Program Files\\Google\\Chrome\\Application\\chrome.exe'
]

/** The path of Chromium or Chrome. Without one it returns undefined, or throws if REQUIRE_BROWSER is set, as it is in CI. */
export function findChromium(): string | undefined {
  const directories = (process.env['PATH'] ?? '').split(delimiter)
  const onPath = NAMES.flatMap(name => directories.map(directory => join(directory, name)))
  const found = [...onPath, ...INSTALL_PATHS].find(path => existsSync(path))
  if (found === undefined && process.env['REQUIRE_BROWSER'])
    throw new Error('the browser tests need Chromium or Chrome: install one')
  return found
}
