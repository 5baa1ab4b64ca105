/**
 * Third-party code that is published with this repository's: crates in the addon and npm packages in a page, with their
 * licences.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'

const isMacro = crate => crate.targets.some(({ kind }) => kind.includes('proc-macro'))

/** The crates that are linked into the addon for this target, by name; not those that only run at build time. */
export function linkedCrates(target) {
  const cargoArguments = ['metadata', '--format-version', '1', '--locked', '--filter-platform', target]
  const options = { encoding: 'utf8', maxBuffer: 2 ** 28 }
  const { packages, resolve } = JSON.parse(execFileSync('cargo', cargoArguments, options))
  const crates = new Map(packages.map(crate => [crate.id, crate]))
  const dependencies = new Map(resolve.nodes.map(node => [node.id, node.deps]))
  const linked = new Set([packages.find(({ name }) => name === 'rocketmq-node').id])
  for (const id of linked) {
    for (const { pkg, dep_kinds: kinds } of dependencies.get(id)) {
      if (kinds.some(({ kind }) => kind === null) && !isMacro(crates.get(pkg))) linked.add(pkg)
    }
  }
  const foreign = [...linked].map(id => crates.get(id)).filter(({ source }) => source !== null)
  return foreign.sort((a, b) => a.name.localeCompare(b.name))
}

/**
 * Includes the licences of bundled C libraries, in their subfolders. The `COPYING` of zstd is skipped: it has the GPL, and
 * zstd is used under its other licence.
 */
function licenceTexts(crate) {
  const entries = readdirSync(dirname(crate.manifest_path), { recursive: true, withFileTypes: true })
  const names =
    crate.name === 'zstd-sys' ? /^(licen[cs]e|notice|copyright)/i : /^(licen[cs]e|notice|copyright|copying)/i
  const files = entries.filter(entry => entry.isFile() && names.test(entry.name))
  return files.map(file => readFileSync(join(file.parentPath, file.name), 'utf8').trim())
}

/**
 * The notices that the licences of these crates or npm packages require: each text once, under the packages that use
 * it.
 *
 * @param title names the artifact that contains them
 */
export function notices(title, crates) {
  const users = new Map()
  const list = crates.map(crate => {
    const texts = licenceTexts(crate)
    for (const text of texts) users.set(text, new Set(users.get(text)).add(crate.name))
    const elsewhere = texts.length === 0 ? `, by ${crate.authors.join(', ')}; its text: ${crate.repository}` : ''
    return `${crate.name} ${crate.version}: ${crate.license}${elsewhere}`
  })
  const texts = [...users].map(([text, names]) => `${'='.repeat(80)}\n${[...names].join(', ')}\n\n${text}`)
  return [title, list.join('\n'), ...texts, ''].join('\n\n')
}

/** A bill of materials of these crates, CycloneDX 1.6. */
export function billOfMaterials(name, version, crates) {
  const components = crates.map(crate => {
    const purl = `pkg:cargo/${crate.name}@${crate.version}`
    const licenses = [{ expression: crate.license }]
    return { type: 'library', 'bom-ref': purl, name: crate.name, version: crate.version, licenses, purl }
  })
  const component = { type: 'library', name, version, purl: `pkg:npm/${name.replace('@', '%40')}@${version}` }
  return { bomFormat: 'CycloneDX', specVersion: '1.6', version: 1, metadata: { component }, components }
}
