/** Builds one release addon into npm/addons: `node scripts/release-addon.mjs [TARGET]`, by default this machine's. */
import { buildAddon, hostTarget } from './cross/addon.mjs'

buildAddon(process.argv[2] ?? hostTarget())
