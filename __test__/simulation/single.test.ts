import { SEEDS, describeSeeds } from './fixed-seeds.js'

describeSeeds('single', SEEDS.single.others, 4)
