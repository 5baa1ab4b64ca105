/** The packages in packages/ (`npm run packages` makes them), installed by somebody who has Node.js, npm and no Rust. */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Project, mainTarball, manifest, packedDependencies, pathWithoutRust } from './project.mjs'

const { name, version } = manifest

describe('the packed packages', () => {
  const project = new Project(packedDependencies())
  const modules = join(project.directory, 'node_modules')
  const installed = () => project.installedAddons()

  before(() => project.install({ PATH: pathWithoutRust }))
  after(() => project.remove())

  it('run the example of the README, as ES module and as CommonJS, and their types need no skipLibCheck', () =>
    project.runExample())

  it('bring the command line', async () => {
    assert.equal(await project.run('npx', [name, '--version']), `${version}\n`)
  })

  it('have one addon, with the licences of what is in it', () => {
    assert.equal(installed().length, 1)
    const files = readdirSync(join(modules, installed()[0]))
    assert.ok(files.some(file => file.endsWith('.node')))
    assert.match(readFileSync(join(modules, installed()[0], 'THIRD-PARTY-LICENSES'), 'utf8'), /^rustls .*\n/m)
    assert.deepEqual(
      readdirSync(join(modules, name)).filter(file => file.endsWith('.node')),
      []
    )
  })

  it('leave publint and attw nothing to say', async () => {
    const publint = await project.run('npm', ['exec', '--yes', '--', 'publint@0.3.25', mainTarball, '--strict'])
    assert.match(publint, /All good!/)
    const attw = await project.run('npm', ['exec', '--yes', '--', '@arethetypeswrong/cli@0.18.6', mainTarball])
    assert.match(attw, /No problems found/)
  })

  it('name the package that is missing, and how to get it', async () => {
    const [addon] = installed()
    rmSync(join(modules, addon), { recursive: true })
    const told = new RegExp(`the package ${addon} is not installed .*Run: npm install ${addon}@${version}\\n`)
    await assert.rejects(project.node('-e', `require('${name}')`), told)
  })
})
