import { describeSeeds } from './fixed-seeds.js'

// A run with replicas takes longer, so these are chosen to cover every step.
describeSeeds('replicated', [133, 305, 396, 493, 2074], 2)
