import { SEEDS, describeSeeds } from './fixed-seeds.js'

describeSeeds('groups', SEEDS.groups.others, 1)
