/** The last commit of this repository, installed as a dependency from git: npm builds it. */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Project, manifest, pathWithoutRust, root } from './project.mjs'

const dependencies = { [manifest.name]: `git+${pathToFileURL(root)}` }

const ALLOW_GIT = ['--allow-git=root']

const ofRelease = directory => !/[/\\](cross|debug|zig)$/.test(directory)

describe('a dependency on the git repository', () => {
  it('says in one line what it needs where there is no Rust', async () => {
    const project = new Project({ dependencies })
    try {
      const needed = /^npm error rocketmq-native is built from source here and needs Rust .*: cargo does not run$/m
      await assert.rejects(project.install({ PATH: pathWithoutRust }, ALLOW_GIT), needed)
    } finally {
      project.remove()
    }
  })

  it('is built, and runs the example of the README as ES module and as CommonJS', async () => {
    const project = new Project({ dependencies })
    // What `npm run build` has compiled already need not be compiled again; the copy keeps it as it is.
    const target = mkdtempSync(join(tmpdir(), 'rocketmq-native-target-'))
    try {
      cpSync(join(root, 'target'), target, { recursive: true, preserveTimestamps: true, filter: ofRelease })
      await project.install({ CARGO_TARGET_DIR: target }, ALLOW_GIT)
      await project.runExample()
    } finally {
      project.remove()
      rmSync(target, { recursive: true, force: true })
    }
  })
})
