import { describeSeeds } from './fixed-seeds.js'

// These also cover two and three groups, and each change of a topic while a group is away.
describeSeeds('groups', [90, 432], 1)
