/** The commands in docs/ run, page by page and in order. Of those that need other machines or never end, the flags are checked. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, Producer, startServer } from '../../../ts/index.js'
import { succeeds } from '../../support/cli.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { pagesOfManual } from '../helpers/documented-scene.js'

const NOT_RUN =
  /^(broker|namesrv|console|consume|ready|drain|site|check-migration|peers|replicas|retire|lite tail|delayed cancel)\b|--watch|s3:/
const credentials = { accessKey: 'admin', secretKey: 'a long password' }

/** The arguments of each command in the shell blocks of a page. */
function commandsOf(text: string): string[][] {
  const blocks = [...text.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => block!.replaceAll('\\\n', ''))
  const lines = blocks.flatMap(block => [...block.matchAll(/^(?:npx )?rocketmq-native (.*?)(?: +#.*)?$/gm)])
  return lines.map(([, line]) => [...line!.matchAll(/'(.*?)'|\S+/g)].map(([word, quoted]) => quoted ?? word))
}

/** The commands have relative paths. A process has one working directory, so the pages run one at a time. */
function workIn(directory: string): Disposable {
  const previous = process.cwd()
  process.chdir(directory)
  return { [Symbol.dispose]: () => process.chdir(previous) }
}

describe('the commands in the documentation', () => {
  for (const { page, text } of pagesOfManual()) {
    const commands = commandsOf(text)
    if (commands.length === 0) continue
    it(`work: ${page}`, async () => {
      using directory = new TemporaryDirectory()
      await using server = await startServer({ auth: { admin: credentials }, allowTunnels: true })
      const namesrvAddr = server.nameServerAddress
      await using admin = new Admin({ namesrvAddr, credentials })
      await using producer = new Producer({ namesrvAddr, credentials, producerGroup: 'shop' })
      await Promise.all([admin.start(), producer.start()])
      await Promise.all([admin.groups.create('billing'), admin.groups.create('workers')])
      await producer.send({ topic: 'Orders', keys: 'order-1', body: 'order 1' })
      await producer.send({ topic: 'Jobs', keys: 'job-1', body: 'job 1' })
      const env = {
        NAMESRV_ADDR: namesrvAddr,
        SHOP_PASSWORD: 'a password of the shop',
        ROCKETMQ_ACCESS_KEY: credentials.accessKey,
        ROCKETMQ_SECRET_KEY: credentials.secretKey
      }
      for (const [, content, name] of text.matchAll(/^```yaml\n(# (\S+)\n.*?)^```/gms))
        writeFileSync(join(directory.path, name!), content!)
      using _ = workIn(directory.path)

      for (const words of commands) {
        const { stdout: help } = await succeeds([...words, '--help'], env)
        const unknown = words.filter(word => /^--?[a-z]/.test(word) && !new RegExp(` ${word}[, ]`).test(help))
        assert.deepEqual(unknown, [], words.join(' '))
        if (NOT_RUN.test(words.join(' '))) continue
        const here = words.map((word, at) => (words[at - 1] === '-n' ? namesrvAddr : word))
        await succeeds(help.includes(' --yes ') ? [...here, '--yes'] : here, env)
      }
    })
  }
})
