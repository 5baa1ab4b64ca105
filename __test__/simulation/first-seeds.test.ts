import { SEEDS, describeSeeds } from './fixed-seeds.js'

for (const mode of ['single', 'replicated', 'groups'] as const) describeSeeds(mode, SEEDS[mode].first, 2)
