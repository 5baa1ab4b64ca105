/** Links for x86_64-pc-windows-msvc without Microsoft's SDK: Zig compiles the C, and MinGW has the import libraries. */
import { copyFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { cached, need, output, run } from './tools.mjs'

const IMPORTED = ['advapi32', 'bcrypt', 'dbghelp', 'kernel32', 'ntdll', 'userenv', 'ws2_32']
/** MinGW has code of its own for these, and so no imports. */
const NOT_IN_MINGW = { ntdll: ['__chkstk'], ucrtbase: ['ceil', 'exp', 'floor', 'pow'] }

function mingwLibraries() {
  need('apt-get', 'the import libraries for Windows come from Debian')
  const root = cached('mingw', directory => {
    mkdirSync(directory)
    run('apt-get', ['download', '-qq', 'mingw-w64-x86-64-dev'], { cwd: directory })
    run('dpkg', ['-x', readdirSync(directory)[0], '.'], { cwd: directory })
  })
  return join(root, 'usr/x86_64-w64-mingw32/lib')
}

/** The environment in which `cargo build` links for Windows. */
export function windowsEnvironment(zig, sysroot) {
  const directory = resolve('target/cross-windows')
  mkdirSync(directory, { recursive: true })
  const script = (name, text) => {
    writeFileSync(join(directory, name), `#!/usr/bin/env bash\n${text}\n`, { mode: 0o755 })
    return join(directory, name)
  }
  // The crate `cc` and rustc choose their arguments by these names.
  const compiler = script(
    'clang',
    `for argument; do [[ $argument == --target=* ]] || kept+=("$argument"); done
exec "${zig}" cc -target x86_64-windows-gnu -fno-sanitize=undefined -fno-stack-protector "\${kept[@]}"`
  )
  const archiver = script('llvm-lib', `exec "${zig}" lib "$@"`)
  const lld = join(sysroot, 'lib/rustlib', output('rustc', ['--print', 'host-tuple']), 'bin/rust-lld')
  const startup = join(directory, 'startup.obj')
  const imports = Object.entries(NOT_IN_MINGW).map(([name, symbols]) => {
    const [definition, library] = [join(directory, `${name}.def`), join(directory, `${name}-more.lib`)]
    writeFileSync(definition, `LIBRARY ${name}.dll\nEXPORTS\n${symbols.join('\n')}\n`)
    run(zig, ['dlltool', '-m', 'i386:x86-64', '-d', definition, '-l', library])
    return library
  })
  const more = [startup, ...imports, `/libpath:${directory}`, '/alternatename:___chkstk_ms=__chkstk']
  const linker = script(
    'lld-link',
    `[[ $1 == -flavor ]] && shift 2
exec "${lld}" -flavor link "$@" ${more.map(argument => `"${argument}"`).join(' ')}`
  )

  const mingw = mingwLibraries()
  for (const name of IMPORTED) copyFileSync(join(mingw, `lib${name}.a`), join(directory, `${name}.lib`))
  // In place of the static C runtime, the one that is part of Windows.
  copyFileSync(join(mingw, 'libucrt.a'), join(directory, 'libcmt.lib'))
  run(compiler, ['-O2', '-c', 'scripts/cross/windows-startup.c', '-o', startup])

  return {
    CC_x86_64_pc_windows_msvc: compiler,
    AR_x86_64_pc_windows_msvc: archiver,
    CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_LINKER: linker
  }
}
