/**
 * Makes the declarations in dist/ import the addon's by path. With `moduleResolution: node10`, which many projects
 * still use, TypeScript ignores the `imports` of package.json.
 */
import { readFileSync, writeFileSync } from 'node:fs'

const file = 'dist/native.d.ts'
writeFileSync(file, readFileSync(file, 'utf8').replaceAll(`'#binding'`, `'../native.js'`))
