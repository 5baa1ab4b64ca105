/** Builds the console page, dist/console/page.html, with its script and style inlined, and the notices of the bundled packages. */
import { readFileSync, writeFileSync } from 'node:fs'
import { build } from 'esbuild'
import { notices } from './third-party.mjs'

const source = 'ts/console/page'
const { metafile, outputFiles } = await build({
  entryPoints: [`${source}/main.tsx`, `${source}/style.css`],
  outdir: 'page',
  bundle: true,
  minify: true,
  target: 'es2022',
  // It would read tsconfig.json, and warn that it does not know the target there.
  tsconfigRaw: { compilerOptions: { strict: true } },
  jsx: 'automatic',
  jsxImportSource: 'preact',
  legalComments: 'none',
  metafile: true,
  write: false
})
const textOf = extension => outputFiles.find(({ path }) => path.endsWith(extension)).text.trim()
const page = readFileSync(`${source}/page.html`, 'utf8')
// Replacer functions, because the contents include `$&`, which a replacement string would expand.
writeFileSync(
  'dist/console/page.html',
  page.replace('%STYLE%', () => textOf('.css')).replace('%SCRIPT%', () => textOf('.js'))
)

const names = Object.keys(metafile.inputs).flatMap(path => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? [])
const packages = [...new Set(names)].sort().map(name => {
  const manifest_path = `node_modules/${name}/package.json`
  return { ...JSON.parse(readFileSync(manifest_path, 'utf8')), manifest_path }
})
writeFileSync(
  'dist/console/THIRD-PARTY-LICENSES',
  notices('The page of the console contains these packages of npm:', packages)
)
