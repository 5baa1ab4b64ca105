/** Runs before `npm run build:native`. */
import { readdirSync } from 'node:fs'
import { beforeBuild } from './build-tools.mjs'

const isRebuild = readdirSync('.').some(name => name.endsWith('.node'))
beforeBuild({ what: 'the addon with full optimization', minutes: '8 to 15', isRebuild })
