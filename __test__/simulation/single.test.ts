import { describeSeeds } from './fixed-seeds.js'

// The last two add the steps and consumers that the others lack.
describeSeeds('single', [1, 2, 3, 4, 5, 6, 7, 8, 63, 96], 4)
