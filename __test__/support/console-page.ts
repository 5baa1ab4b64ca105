/** The page of a console in Chromium. */
import { type Browser, type Page, chromium } from 'playwright-core'
import type { Console } from '../../ts/console/console.js'
import { findChromium } from './browser.js'
import { startConsole } from './checks/console.js'

const executablePath = findChromium()

/** The options of a `describe` whose tests open a {@link ConsolePage}. */
export const NEEDS_BROWSER = { skip: executablePath === undefined && 'there is no Chromium here' }

/** A console, and a browser with one tab. */
export class ConsolePage {
  readonly served: Console
  readonly page: Page
  /** What the page has logged or thrown, and its requests that failed. */
  readonly complaints: string[] = []
  readonly #browser: Browser

  private constructor(served: Console, browser: Browser, page: Page) {
    this.served = served
    this.page = page
    this.#browser = browser
    page.on('console', message => this.complaints.push(message.text()))
    page.on('pageerror', error => this.complaints.push(error.message))
  }

  /** Starts both. The console may change things unless `write` is false. */
  static async start(nameServer: string, { write = true, timezoneId = 'UTC' } = {}): Promise<ConsolePage> {
    const browser = await chromium.launch({ executablePath: executablePath!, args: ['--no-sandbox'] })
    const page = await browser.newPage({ timezoneId })
    return new ConsolePage(await startConsole(nameServer, write), browser, page)
  }

  /** Loads a view such as `topics?search=a` anew, so that nothing of the previous one can satisfy a wait. */
  async open(view: string): Promise<void> {
    await this.page.goto('about:blank')
    await this.page.goto(`${this.served.url}/#/${view}`)
  }

  /** Loads a view in a further window. */
  async openBeside(view: string): Promise<Page> {
    const page = await this.#browser.newPage()
    await page.goto(`${this.served.url}/#/${view}`)
    return page
  }

  /** Answers the next question of the page, and resolves with its text. Call it before the click that asks. */
  async answer(reply: 'accept' | 'dismiss'): Promise<string> {
    const dialog = await this.page.waitForEvent('dialog')
    await dialog[reply]()
    return dialog.message()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close()
    await this.served.close()
  }
}
