import { SEEDS, describeSeeds } from './fixed-seeds.js'

describeSeeds('masters', SEEDS.masters.others, 1)
