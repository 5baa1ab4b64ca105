import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { Network } from '../../../ts/cluster/network.js'
import { PORT_BLOCK, PORT_RANGE } from '../../../ts/cluster/ports.js'
import { freePort } from '../../support/ports.js'
import { repositoryRoot } from '../../support/repository.js'

it('clusters and single servers never get the same port, though none of them listens', async t => {
  const ports: number[] = []
  for (let round = 0; round < 150; round++) {
    const network = await Network.open(1, 'unused')
    t.after(() => network.close())
    for (const port of [network.nodes[0]!.port, await freePort()])
      ports.push(port - 2, port - 1, port, port + 1, port + 2)
  }
  assert.equal(new Set(ports).size, ports.length)
})

it('the Rust tests reserve ports in the same blocks', () => {
  const source = readFileSync(join(repositoryRoot(), 'crates/testkit/shared/ports.rs'), 'utf8')
  const constants = [...source.matchAll(/^const PORT_.* = (.+);$/gm)].map(([, value]) => value!.replaceAll('_', ''))
  assert.deepEqual(constants, [PORT_RANGE.join('..'), String(PORT_BLOCK)])
})
