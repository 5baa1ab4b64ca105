import { SEEDS, describeSeeds } from './fixed-seeds.js'

describeSeeds('replicated', SEEDS.replicated.others, 2)
