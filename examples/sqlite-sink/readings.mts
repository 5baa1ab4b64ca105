import { defineTopic, jsonSerializer } from 'rocketmq-native'

export interface Reading {
  readonly id: number
  readonly celsius: number
}

export const Readings = defineTopic('Readings', jsonSerializer<Reading>())
