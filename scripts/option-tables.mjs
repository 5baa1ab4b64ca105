/**
 * The tables of options and settings in docs/ are generated from the docstrings in the code.
 *
 * `node scripts/option-tables.mjs` checks them, `--write` writes them.
 */
import { checkTables, read } from './tables.mjs'

const HEAD = ['Option', 'Default', 'Meaning']

/** A table of options in TypeScript, named `FILE#CONSTANT`. */
function options(name) {
  const [file, constant] = name.split('#')
  const [, body] = read(`ts/${file}`).match(new RegExp(`const ${constant}\\b[^{]*= \\{\\n(.*?)\\n\\}`, 's'))
  const entries = [...body.matchAll(/(?:^ {2}\/\*\*((?:(?!\*\/).)*)\*\/\n)?^ {2}(\w+)(?::|,$)/gms)]
  const rows = entries.map(([, docstring, option]) => {
    const text = (docstring ?? '').replaceAll(/\s*\n\s*\*?\s*/g, ' ').trim()
    const [, meaning, value] = text.match(/^(.+?) (?:Required\.|@default (.+))$/) ?? []
    if (meaning === undefined) throw new Error(`${name}: the docstring of ${option} tells no default`)
    return [`\`${option}\``, value === undefined ? 'required' : literal(value), meaning]
  })
  return { head: HEAD, rows }
}

/** Formats literal values as code, and everything else as text. */
function literal(value) {
  return /^(?:'.*'|[[{].*[\]}]|-?\d+|true|false)$/.test(value) ? `\`${value}\`` : value
}

/** The settings of a broker.conf, or those that have a single value here. */
function settings(which) {
  if (which === 'fixed') {
    const [, list] = read('crates/broker-core/src/config/file.rs').match(/ONLY_VALUES[^=]*= &\[(.*?)\];/s)
    const pairs = [...list.matchAll(/\("(\w+)", "(.*?)"\)/g)]
    return { head: ['Setting', 'Value'], rows: pairs.map(([, key, value]) => [`\`${key}\``, value && `\`${value}\``]) }
  }
  const sources = [
    'crates/broker-core/src/config/mod.rs',
    'crates/broker-core/src/config/replication.rs',
    'crates/store/src/config.rs'
  ]
    .map(read)
    .join('\n')
  const docs = new Map(
    [...sources.matchAll(/(?:^ {4}\/\/\/.*\n)+/gm)].flatMap(([block]) => {
      const text = block.replaceAll(/\s*\/\/\/ ?/g, ' ').trim()
      const [, key, meaning, value] = text.match(/^`(\w+)`: (.+) Default: (.+)\.$/) ?? []
      return key === undefined ? [] : [[key, [value, meaning[0].toUpperCase() + meaning.slice(1)]]]
    })
  )
  const definitions = read('crates/broker-core/src/config/settings.rs').matchAll(
    /setting!\(\s*"(?<short>\w+)"(?:[^()]|\([^()]*\))*\)|key: "(?<long>\w+)".*?changes_while_running: \w+/gs
  )
  const rows = [...definitions].map(({ 0: definition, groups }) => {
    const key = groups.short ?? groups.long
    if (!docs.has(key)) throw new Error(`the docs of the setting ${key} tell no default`)
    const [value, meaning] = docs.get(key)
    const needsRestart = !/while running\s*\)$|changes_while_running: true$/.test(definition)
    return [`\`${key}\``, value, needsRestart ? 'yes' : 'no', meaning]
  })
  return { head: ['Setting', 'Default', 'Restart', 'Meaning'], rows }
}

const PUSH_CONSUMER = 'consumer/config/options.ts#OWN_OPTIONS'

/** The options that most programs need, with which a long table begins. A short table keeps the order of its code. */
const COMMON_OPTIONS = {
  'client/client-config.ts#CLIENT_OPTIONS': ['namesrvAddr', 'credentials', 'tls', 'onError', 'logger'],
  'producer/options.ts#OWN_OPTIONS': ['producerGroup', 'sendMsgTimeout', 'serializer'],
  [PUSH_CONSUMER]: ['consumerGroup', 'consumeFromWhere', 'consumeThreadMax', 'retry', 'consumeMode', 'deserializer'],
  'consumer/lite-pull/options.ts#OWN_OPTIONS': ['consumerGroup', 'consumeFromWhere', 'autoCommit', 'pullBatchSize'],
  'consumer/pop/options.ts#OWN_OPTIONS': ['consumerGroup', 'invisibleTimeMs', 'retry'],
  'consumer/lite-topic/options.ts#OWN_OPTIONS': ['consumerGroup', 'topic', 'consumeThreadMax', 'retry']
}

/** The other consumers' tables only name the options that they share with a `PushConsumer`. */
function withoutRepeats(name, rows) {
  if (!name.startsWith('consumer/') || name === PUSH_CONSUMER) return rows
  const described = new Set(options(PUSH_CONSUMER).rows.map(String))
  const shared = rows.filter(row => described.has(String(row)))
  const named =
    shared.length === 0 ? [] : [[shared.map(([option]) => option).join(', '), '', 'As for a `PushConsumer`.']]
  return [...named, ...rows.filter(row => !shared.includes(row))]
}

const subheading = text => [`**${text}**`, '', '']

/** A table of options, with the common ones first. */
function optionTable(name) {
  const { head, rows } = options(name)
  if (!(name in COMMON_OPTIONS)) return { head, rows: withoutRepeats(name, rows) }
  const common = COMMON_OPTIONS[name].map(wanted => {
    const row = rows.find(([option]) => option === `\`${wanted}\``)
    if (row === undefined) throw new Error(`${name} has no option ${wanted}`)
    return row
  })
  const others = rows.filter(row => !common.includes(row))
  return {
    head,
    rows: [subheading('Common options'), ...common, subheading('Other options'), ...withoutRepeats(name, others)]
  }
}

checkTables('options', name => (name.includes('#') ? optionTable(name) : settings(name)))
