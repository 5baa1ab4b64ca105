import { describeSeeds } from './fixed-seeds.js'

// A run with replicas takes longer, so these are chosen to cover every step.
describeSeeds('replicated', [19, 199, 218, 1099, 1442], 2)
