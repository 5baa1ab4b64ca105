/** NestJS applications without the syntax of decorators, which the tests are not compiled with. */
import { Controller, type LoggerService, Module, type ModuleMetadata, type Type } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Ctx, Payload } from '@nestjs/microservices'
import { type Observable, lastValueFrom, toArray } from 'rxjs'
import { type RocketMQContext, RocketMQServer, type RocketMQServerOptions } from '../../../ts/nestjs/nestjs.js'
import { allow } from '../background-errors.js'

/** A method of a controller: its decorators, and a body that gets `@Payload()` and `@Ctx()`. */
export type Method = [...decorators: Decorator[], body: Body]
export type Body = (data: never, context: RocketMQContext) => unknown
type Decorator = (target: object, name: string, descriptor: PropertyDescriptor) => unknown

/** @param target a class with the constructor that the methods need */
export function controller(methods: readonly Method[], target: Type = emptyClass()): Type {
  for (const [index, method] of methods.entries()) {
    const name = `method${index}`
    // The decorators mark the function, so methods must not share one.
    const descriptor = {
      value(this: unknown, ...given: unknown[]): unknown {
        return Reflect.apply(method.at(-1)!, this, given)
      }
    }
    Object.defineProperty(target.prototype, name, descriptor)
    Payload()(target.prototype, name, 0)
    Ctx()(target.prototype, name, 1)
    for (const decorate of method.slice(0, -1) as Decorator[]) decorate(target.prototype, name, descriptor)
  }
  Controller()(target)
  return target
}

export function moduleWith(metadata: ModuleMetadata): Type {
  const target = emptyClass()
  Module(metadata)(target)
  return target
}

// oxlint-disable-next-line typescript/no-extraneous-class -- its decorators fill it
const emptyClass = (): Type => class {}

/** Keeps the errors and warnings that NestJS logs. */
export function errorLog(): LoggerService & { errors: string[]; warnings: string[] } {
  const errors: string[] = []
  const warnings: string[] = []
  const error = (text: unknown) => errors.push(String(text))
  return { errors, warnings, error, warn: (text: unknown) => warnings.push(String(text)), log: () => undefined }
}

/** A microservice that is not yet listening. */
export async function createService(metadata: ModuleMetadata, options: RocketMQServerOptions) {
  const logger = errorLog()
  // Without an `onError` the transport only logs, so the tests' default does not reach it.
  const strategy = new RocketMQServer({ consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', onError: allow(), ...options })
  const app = await NestFactory.createMicroservice(moduleWith(metadata), { strategy, logger, abortOnError: false })
  return { app, strategy, errors: logger.errors, warnings: logger.warnings, [Symbol.asyncDispose]: () => app.close() }
}

export const allOf = <T>(values: Observable<T>): Promise<T[]> => lastValueFrom(values.pipe(toArray()))
