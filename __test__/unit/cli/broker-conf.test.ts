import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { readConf } from '../../../ts/cli/broker-conf.js'
import { Terminal } from '../../../ts/cli/terminal.js'
import { MemoryIo } from '../../support/memory-io.js'
import { TemporaryDirectory } from '../../support/owned.js'

const CONF = 'flushDiskType=SYNC_FLUSH\r\nstorePathRootDir=/données\r\n'
const terminal = new Terminal(new MemoryIo())

describe('a broker.conf', () => {
  it('is read in the encodings that editors save', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'broker.conf')
    const utf16 = Buffer.from(CONF, 'utf16le')
    const saved: Record<string, Buffer> = {
      'UTF-8': Buffer.from(CONF),
      'UTF-8 with a mark': Buffer.from(`\uFEFF${CONF}`),
      'UTF-16': Buffer.from(`\uFEFF${CONF}`, 'utf16le'),
      'UTF-16 without a mark': utf16,
      'UTF-16, the high byte first': Buffer.from(utf16).swap16(),
      'ISO-8859-1': Buffer.from(CONF, 'latin1')
    }
    for (const [encoding, bytes] of Object.entries(saved)) {
      await writeFile(file, bytes)
      assert.equal(await readConf(terminal, file), CONF, encoding)
    }
  })

  it('without a setting is told of', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'broker.conf')
    const io = new MemoryIo()
    for (const conf of ['', ' # a=b\n\n! c=d', 'a=b', '# a\r  a=b']) {
      await writeFile(file, conf)
      await readConf(new Terminal(io), file)
    }
    assert.match(io.stderr.text, /^(.*broker\.conf has no setting.*\n){2}$/)
  })

  it('is refused with file and line', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'broker.conf')
    await writeFile(file, '# by hand\n\nlistenPort=many\n')
    const message = `${file}, line 3: listenPort=many: a port from 0 to 65535 expected`
    await assert.rejects(readConf(terminal, file), { code: 'RMQ_SERVER', message })
    await writeFile(file, 'brokerName=a\0b\n')
    await assert.rejects(readConf(terminal, file), /line 1: .*save it as UTF-8/)
  })
})
