import { describeSeeds } from './fixed-seeds.js'

// The last one adds a batch listener.
describeSeeds('single', [...Array.from({ length: 19 }, (_, at) => at + 1), 41], 4)
