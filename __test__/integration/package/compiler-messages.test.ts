/** What the compiler says about a wrong use of a defined topic. It reads the published declarations. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, describe, it } from 'node:test'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'

const HEAD = `
import { Producer, PushConsumer, SimpleConsumer, defineTopic, follow } from 'rocketmq-native'
import { z } from 'zod'
const Orders = defineTopic('Orders', {
  paid: z.object({ total: z.number() }),
  cancelled: z.object({ why: z.string() })
})
const Counts = defineTopic<number>('Counts')
declare const producer: Producer, consumer: PushConsumer, simple: SimpleConsumer
`
const WRONG_TAG = /'"payed"' is not assignable to .*"cancelled" \| "paid"/
const NO_TOTAL = /^Property 'total' is missing in type '\{\}' but required in type '\{ total: number; \}'/

/** A program, the last line of its first error, and how many lines that error has. */
const CASES: readonly (readonly [string, RegExp, number])[] = [
  [`producer.send({ topic: Orders, tags: 'payed', body: { total: 1 } })`, WRONG_TAG, 1],
  [`producer.send({ topic: Orders, tags: 'paid', body: {} })`, NO_TOTAL, 1],
  [`producer.send({ topic: Orders, tags: 'paid', body: { total: '1' } })`, /^Type 'string' is not .* 'number'/, 1],
  [`producer.send({ topic: Orders, tags: 'paid', body: { why: '' } })`, /'why' does not exist in type '\{ total/, 1],
  [`producer.send({ topic: Orders, body: { total: 1 } })`, /^Property 'tags' is missing/, 2],
  [`producer.send({ topic: Counts, body: 'text' })`, /^Type 'string' is not assignable to type 'number'/, 1],
  [`producer.send({ topic: Orders, tags: 'paid', body: {} }, 1_000)`, NO_TOTAL, 3],
  [`producer.sendOneway({ topic: Orders, tags: 'paid', body: {} })`, NO_TOTAL, 1],
  [`producer.sendBatch([{ topic: Orders, tags: 'payed', body: { total: 1 } }])`, WRONG_TAG, 1],
  [`producer.sendBatch([{ topic: Orders, tags: 'paid', body: {} }])`, NO_TOTAL, 1],
  [`consumer.subscribe(Orders, { paid: m => m.value })`, /^Property 'cancelled' is missing .*FallbackOrPartial/, 4],
  [`consumer.subscribe(Orders, { payed() {}, cancelled() {} })`, /'payed' does not exist in type/, 3],
  [
    `consumer.subscribe(Orders, { paid: m => m.value.why, '*'() {} })`,
    /^Property 'why' does not exist on type '\{ total/,
    1
  ],
  [`consumer.subscribe(Orders, 'payed', () => {})`, WRONG_TAG, 3],
  [`consumer.subscribe(Counts, () => {})`, /not assignable to parameter of type 'TagFilter<string>'/, 3],
  [`simple.subscribe(Orders, 'payed')`, WRONG_TAG, 3],
  [`follow({ topic: Orders, filter: 'payed' })`, WRONG_TAG, 3],
  [`defineTopic('Jobs', { mail: 5 })`, /^Type 'number' is not assignable to type 'TopicSchema'/, 1]
]

describe("the compiler's message", () => {
  let errors: string[]

  before(() => {
    using project = new TemporaryDirectory()
    const [root, modules] = [repositoryRoot(), join(project.path, 'node_modules')]
    mkdirSync(modules)
    symlinkSync(root, join(modules, 'rocketmq-native'), 'junction')
    for (const name of ['zod', '@types']) symlinkSync(join(root, 'node_modules', name), join(modules, name), 'junction')
    const compilerOptions = { module: 'NodeNext', types: ['node'], strict: true, skipLibCheck: true, noEmit: true }
    writeFileSync(join(project.path, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
    for (const [index, [program]] of CASES.entries()) writeFileSync(join(project.path, `${index}.mts`), HEAD + program)
    const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
    errors = spawnSync(process.execPath, [tsc, '-p', '.'], { cwd: project.path, encoding: 'utf8' }).stdout.split(
      /^(?=\S)/m
    )
  })

  for (const [index, [program, cause, lineCount]] of CASES.entries()) {
    it(`names the mistake in ${program}`, () => {
      const error = errors.find(each => each.startsWith(`${index}.mts`)) ?? assert.fail('it compiles')
      const lines = error
        .replace(/^.*?error TS\d+: /, '')
        .trim()
        .split('\n')
      assert.match(lines.at(-1)!.trim(), cause)
      assert.ok(lines.length <= lineCount, error)
    })
  }
})
