import { SEEDS, describeSeeds } from './fixed-seeds.js'
import { MODES } from './world.js'

for (const mode of MODES) describeSeeds(mode, SEEDS[mode].first, 2)
