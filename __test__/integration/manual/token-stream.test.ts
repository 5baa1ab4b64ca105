import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { it } from 'node:test'
import { chromium } from 'playwright-core'
import { startServer } from '../../../ts/index.js'
import { findChromium } from '../../support/browser.js'
import { startProducer } from '../../support/clients/clients.js'
import { freePort } from '../../support/ports.js'
import { repositoryRoot } from '../../support/repository.js'

const executablePath = findChromium()
const skip = executablePath === undefined && 'there is no Chromium here'

it(
  'the token stream is complete and has no repeats after its web server was killed',
  { skip, timeout: 90_000 },
  async t => {
    await using server = await startServer()
    await using producer = await startProducer(server)
    async function startWeb(port: string) {
      const web = spawn(process.execPath, ['--import', 'tsx', 'examples/token-stream/web.mts'], {
        cwd: repositoryRoot(),
        env: { ...process.env, NAMESRV_ADDR: server.nameServerAddress, PORT: port },
        stdio: ['ignore', 'pipe', 'ignore']
      })
      t.after(() => web.kill('SIGKILL'))
      return { web, url: new URL(String(await once(web.stdout, 'data'))) }
    }
    const tokens = Array.from({ length: 300 }, (_, at) => ` ${at}\n`)
    const chat = { topic: 'Chats', liteTopic: 'one' }
    const send = (from: number, to: number) =>
      producer.sendBatch(tokens.slice(from, to).map(body => ({ ...chat, body })))

    const { web, url } = await startWeb(String(await freePort()))
    const browser = await chromium.launch({ executablePath: executablePath!, args: ['--no-sandbox'] })
    t.after(() => browser.close())
    const page = await browser.newPage()
    await page.goto(`${url.origin}/?chat=one`)
    await send(0, 50)
    await page.waitForFunction(`document.getElementById('answer').textContent.includes(' 49')`)
    await send(50, 100)
    web.kill('SIGKILL')
    await Promise.all([once(web, 'exit'), send(100, 200)])
    await startWeb(url.port)
    await send(200, 300)
    await producer.send({ ...chat, tags: 'done', body: 'end' })
    await page.waitForFunction(`document.title === 'Done'`)
    assert.equal(await page.textContent('#answer'), tokens.join(''))
  }
)
