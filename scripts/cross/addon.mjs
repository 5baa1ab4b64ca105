/** Builds the release addon of a platform into npm/addons. */
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { parseTriple } from '@napi-rs/cli'
import { macosArguments } from './macos.mjs'
import { needTarget, output, run, zigTools } from './tools.mjs'
import { windowsEnvironment } from './windows.mjs'

const { napi } = JSON.parse(readFileSync('package.json', 'utf8'))
const LIBRARY = { linux: 'librocketmq_node.so', darwin: 'librocketmq_node.dylib', win32: 'rocketmq_node.dll' }

export const ADDONS = 'npm/addons'
export const hostTarget = () => output('rustc', ['--print', 'host-tuple'])
export const addonOf = target => `${napi.binaryName}.${parseTriple(target).platformArchABI}.node`
const flawFile = target => join(ADDONS, `${addonOf(target)}.flaw`)

/** Why the addon of `target` must not be published, if there is a reason. */
export const flawOf = target => (existsSync(flawFile(target)) ? readFileSync(flawFile(target), 'utf8') : undefined)

/** Zig turns off 512-bit vectors for all functions, also for those of libdeflate that are only called if the CPU has them. */
const NO_AVX512 = ['VPCLMULQDQ', 'AVX512VNNI'].map(name => `-DLIBDEFLATE_ASSEMBLER_DOES_NOT_SUPPORT_${name}`).join(' ')

/** Otherwise the C libraries are compiled for the macOS of the build machine's SDK. */
const MACOS_ENVIRONMENT = { MACOSX_DEPLOYMENT_TARGET: '11.0' }

/** How Linux builds for `target`. Zig links, so that the addons for glibc run with 2.17. */
function crossBuild(target) {
  needTarget(target)
  const { bin, zig } = zigTools()
  const env = { PATH: [bin, process.env.PATH].join(delimiter), CFLAGS: NO_AVX512 }
  // Its own directory, or cargo would rebuild everything whenever the linker changes.
  const build = { directory: 'target/zig', args: ['zigbuild', '--target', target], env }
  switch (parseTriple(target).platform) {
    case 'win32':
      return {
        ...build,
        args: ['build', '--target', target],
        env: { ...env, ...windowsEnvironment(zig, output('rustc', ['--print', 'sysroot'])) },
        flaw: "linked without Microsoft's SDK"
      }
    case 'darwin':
      return { ...build, args: [...build.args, ...macosArguments(target)], flaw: "linked without Apple's SDK" }
    default:
      if (target.endsWith('-gnu')) return { ...build, args: ['zigbuild', '--target', `${target}.2.17`] }
      return build
  }
}

/** `target` is one of `napi.targets` in package.json. Linux builds all of them, other systems their own. */
export function buildAddon(target) {
  if (!napi.targets.includes(target)) throw new Error(`${target} is none of ${napi.targets.join(', ')}`)
  const ownBuild = { directory: 'target', args: ['build', '--target', target] }
  const { directory, args, env, flaw } = process.platform === 'linux' ? crossBuild(target) : ownBuild
  const options = ['--release', '--locked', '--package', 'rocketmq-node', '--target-dir', directory]
  const { platform } = parseTriple(target)
  const platformEnvironment = platform === 'darwin' ? MACOS_ENVIRONMENT : {}
  run('cargo', [...args, ...options], { env: { ...process.env, ...platformEnvironment, ...env } })
  mkdirSync(ADDONS, { recursive: true })
  if (flaw === undefined) rmSync(flawFile(target), { force: true })
  else writeFileSync(flawFile(target), flaw)
  copyFileSync(join(directory, target, 'release', LIBRARY[platform]), join(ADDONS, addonOf(target)))
}
