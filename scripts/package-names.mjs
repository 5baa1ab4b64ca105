/** The names of the published packages. It has no imports: the jobs that try and publish them run no `npm ci`. */

const NODE_NAMES = { x86_64: 'x64', aarch64: 'arm64', windows: 'win32' }

/** napi-rs's name for a target of Rust: `linux-x64-gnu` for `x86_64-unknown-linux-gnu`. */
export function platformOf(target) {
  const [cpu, , system, ...abi] = target.split('-').map(part => NODE_NAMES[part] ?? part)
  return [system, cpu, ...abi].join('-')
}

/** The addons have a scope, because npm's spam filter often refuses a new name with `win32` that has none. */
export const addonPackage = (manifest, platform) => `${manifest.napi.packageName}-${platform}`

/** The file that `npm pack` writes. */
export const tarballName = (name, version) => `${name.replace('@', '').replace('/', '-')}-${version}.tgz`
